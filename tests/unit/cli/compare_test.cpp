#include "cli/migrate/compare.hpp"

#include <string>
#include <vector>

#include <boost/json.hpp>
#include <doctest/doctest.h>

#include "tests/support/golden.hpp"

namespace muster::cli {
namespace {

namespace json = boost::json;
using api::Comparison;
using Lines = std::vector<std::string>;

/// Returns true if `line` contains all of `parts`, in that order.
bool mentions(const std::string& line, const Lines& parts) {
  std::size_t from = 0;
  for (const std::string& part : parts) {
    from = line.find(part, from);
    if (from == std::string::npos) return false;
    from += part.size();
  }
  return true;
}

std::vector<IpAddress> resolve_nothing(const std::string&) {
  return {};
}

api::Vips parse_vips(std::string_view text) {
  return api::from_json<api::Vips>(json::parse(text));
}

/// Two tasks of web, one of them unhealthy, and a database with an address VIP.
const api::Vips kVips = parse_vips(R"([
  {"vip": "web.marathon.l4lb.thisdcos.directory:80", "protocol": "tcp", "address": "11.0.0.1:80"},
  {"vip": "[fd01::77]:5432", "protocol": "tcp", "address": "[fd01::77]:5432"},
  {"vip": "idle.marathon.l4lb.thisdcos.directory:80", "protocol": "tcp", "address": "11.0.0.2:80"}])");
const auto kTasks = api::from_json<api::Tasks>(json::parse(R"([
  {"id": "web.1", "state": "TASK_RUNNING", "reason": "ok", "ports": [
    {"vips": ["web.marathon:80/tcp"], "endpoints": ["10.0.0.1:31000"]}]},
  {"id": "web.2", "state": "TASK_RUNNING", "reason": "unhealthy", "ports": [
    {"vips": ["web.marathon:80/tcp"], "endpoints": ["10.0.0.2:31000"]}]},
  {"id": "db.1", "state": "TASK_RUNNING", "reason": "ok", "ports": [
    {"vips": ["fd01::77:5432/tcp"], "endpoints": ["10.0.0.3:5432", "[fd00::3]:5432"]}]},
  {"id": "idle.1", "state": "TASK_STAGING", "reason": "starting", "ports": [
    {"vips": ["idle.marathon:80/tcp"], "endpoints": []}]},
  {"id": "grab.1", "state": "TASK_RUNNING", "reason": "ok", "ports": [
    {"vips": ["10.0.0.1:22/tcp"], "endpoints": ["10.0.0.2:31001"]}]}])"));

// In the format of dcos-net.
constexpr const char* kIdenticalVips = R"([
  {"vip": "web.marathon.l4lb.thisdcos.directory:80", "protocol": "tcp",
   "backend": [{"ip": "10.0.0.1", "port": 31000}, {"ip": "10.0.0.2", "port": 31000}]},
  {"vip": "fd01::77:5432", "protocol": "tcp", "backend": [{"ip": "fd00::3", "port": 5432}]}])";

TEST_CASE("VIPs that are identical in dcos-net and muster are counted") {
  const auto found =
      compare_vips(parse_vips(kIdenticalVips), kVips, kTasks, [](const std::string& name) {
        CHECK(name == "web.marathon.l4lb.thisdcos.directory.");
        return std::vector{IpAddress{IpAddress::V4{11, 0, 0, 1}}};
      });
  REQUIRE(found.alike.size() == 2);
  CHECK(found.alike[0].starts_with("2 "));  // VIPs
  CHECK(found.alike[1].starts_with("1 "));  // addresses
  CHECK(found.look.empty());
  REQUIRE(found.better.size() == 1);  // a VIP without backends refuses connections
  CHECK(found.better[0].starts_with("idle.marathon:80/tcp "));
}

Comparison compare_differing_vips() {
  const api::Vips dcos_vips = parse_vips(R"([
    {"vip": "web.marathon.l4lb.thisdcos.directory:80", "protocol": "tcp",
     "backend": [{"ip": "10.0.0.9", "port": 31000}]},
    {"vip": "gone.marathon.l4lb.thisdcos.directory:80", "protocol": "tcp", "backend": []},
    {"vip": "10.0.0.1:22", "protocol": "tcp", "backend": [{"ip": "10.0.0.2", "port": 31001}]}])");
  return compare_vips(dcos_vips, kVips, kTasks, [](const std::string&) {
    return std::vector{IpAddress{IpAddress::V4{11, 9, 9, 9}}};
  });
}

TEST_CASE("each difference from dcos-net is reported with both values") {
  const Comparison found = compare_differing_vips();
  REQUIRE(found.look.size() == 5);
  CHECK(mentions(found.look[0], {"fd01::77:5432/tcp"}));
  CHECK(mentions(found.look[1], {"gone.marathon:80/tcp"}));
  CHECK(mentions(found.look[2], {"web.marathon:80/tcp", "10.0.0.9:31000"}));
  CHECK(mentions(found.look[3], {"web.marathon:80/tcp", "10.0.0.1:31000", "web.1"}));
  CHECK(mentions(found.look[4], {"11.9.9.9", "11.0.0.1", "lb.vip_range_v4"}));
  REQUIRE(found.better.size() == 2);
  CHECK(mentions(found.better[0], {"10.0.0.1:22/tcp"}));
}

Comparison compare_unrelated_clusters() {
  const api::Vips dcos_vips = parse_vips(R"([{"vip": "a.b.l4lb.thisdcos.directory:1",
    "protocol": "tcp", "backend": []}])");
  return compare_vips(dcos_vips, kVips, kTasks, resolve_nothing);
}

TEST_CASE("a comparison with another cluster starts with a hint") {
  const Comparison found = compare_unrelated_clusters();
  REQUIRE(found.look.size() == 4);  // a hint, then one line for each of three VIPs
  CHECK_FALSE(mentions(found.look[0], {"/tcp"}));
  CHECK(mentions(found.look[1], {"/tcp"}));
}

json::value zone(const std::string& records, const std::string& domain = "mesos") {
  return json::parse(R"({"Domain": ")" + domain + R"(", "Mname": "ns1.mesos.", "Records": )" +
                     records + '}');
}

Comparison compare_differing_names() {
  const json::value mesos_dns_zone = zone(R"({
    "As": {"ns1.mesos.": ["10.0.0.7"], "Web.marathon.mesos.": ["10.0.0.1"],
           "web.marathon.slave.mesos.": ["10.0.0.1"], "old.marathon.mesos.": ["10.0.0.5"],
           "odd.marathon.mesos.": ["10.0.0.6"], "master0.mesos.": ["10.0.0.3"]},
    "SRVs": {"_x._tcp.marathon.mesos.": ["x-1-s0.marathon.mesos.:0"],
             "_framework._tcp.marathon.mesos.": ["marathon.mesos.:15101"],
             "_web._tcp.marathon.mesos.": ["web-1-s0.marathon.mesos.:31000"]}})");
  const json::value muster_zone = zone(R"({
    "As": {"ns1.mesos.": ["127.0.0.1"], "web.marathon.mesos.": ["172.17.0.2"],
           "web.marathon.slave.mesos.": ["10.0.0.1"], "odd.marathon.mesos.": ["10.0.0.8"],
           "master0.mesos.": ["10.0.0.2"]}, "AAAAs": {"web.marathon.mesos.": ["fd00::2"]},
    "SRVs": {"_web._tcp.marathon.mesos.": ["web-1-s0.marathon.slave.mesos.:31000"]}})");
  return compare_names(mesos_dns_zone, muster_zone);
}

TEST_CASE("comparison messages match the golden file") {
  std::string text;
  for (const Comparison& found :
       {compare_differing_vips(), compare_unrelated_clusters(), compare_differing_names()}) {
    for (const std::string& line : found.alike) text += "alike: " + line + '\n';
    for (const std::string& line : found.better) text += "better: " + line + '\n';
    for (const std::string& line : found.look) text += "look: " + line + '\n';
  }
  muster::testing::check_golden("cli_compare", text);
}

TEST_CASE("intended differences from Mesos-DNS are separated from the others") {
  const Comparison found = compare_differing_names();
  CHECK(found.alike == Lines{"1 name"});
  REQUIRE(found.look.size() == 3);
  CHECK(mentions(found.look[0], {"odd.marathon.mesos", "10.0.0.6", "10.0.0.8"}));
  CHECK(mentions(found.look[1], {"old.marathon.mesos", "10.0.0.5"}));
  CHECK(found.look[2].contains("dns.ip_sources = [\"host\", \"netinfo\"]"));
  // Port 0, SRV target, master numbers, the scheduler's record, and additional names.
  CHECK(found.better.size() == 5);
}

TEST_CASE("an SRV target on the Mesos agent is intended for both names of a task in a group") {
  const auto found = compare_names(
      zone(R"({"SRVs": {"_b.a._tcp.marathon.mesos.": ["b.a-1-s0.marathon.mesos.:31000"]}})"),
      zone(R"({"SRVs": {"_b.a._tcp.marathon.mesos.": ["b-a-1-s0.marathon.slave.mesos.:31000"]}})"));
  CHECK(found.look.empty());
}

TEST_CASE("a missing .slave record needs review only if its port is open on the Mesos agent") {
  const auto compare_with_task_at = [](const std::string& address) {
    const std::string common = R"({"As": {"a-1-s0.marathon.slave.mesos.": ["10.0.0.1"],
      "a-1-s0.marathon.mesos.": [")" +
                               address + R"("]},
      "SRVs": {"_http._a._tcp.marathon.mesos.": ["a-1-s0.marathon.mesos.:80"])";
    return compare_names(zone(common + R"(,
      "_http._a._tcp.marathon.slave.mesos.": ["a-1-s0.marathon.slave.mesos.:80"]}})"),
                         zone(common + "}}"));
  };
  CHECK(compare_with_task_at("9.0.0.2").look.empty());
  CHECK(compare_with_task_at("10.0.0.1").look.size() == 1);
}

TEST_CASE("SRV targets with different names and the same address need no review") {
  const auto with = [](const std::string& target) {
    return zone(
        R"({"As": {"b.a-1-s0.marathon.mesos.": ["10.0.0.1"], "b-a-1-s0.marathon.mesos.": ["10.0.0.1"]},
      "SRVs": {"_b.a._tcp.marathon.mesos.": [")" +
        target + R"("]}})");
  };
  const auto found =
      compare_names(with("b.a-1-s0.marathon.mesos.:80"), with("b-a-1-s0.marathon.mesos.:80"));
  CHECK(found.look.empty());
  CHECK(found.better.size() == 1);
  CHECK(compare_names(with("b.a-1-s0.marathon.mesos.:80"), with("b-a-1-s0.marathon.mesos.:81"))
            .look.size() == 1);
}

TEST_CASE("an SRV target that selects one of a task's addresses is an intended difference") {
  const auto found = compare_names(
      zone(R"({"SRVs": {"_a._tcp.marathon.mesos.": ["a-1-s0.marathon.mesos.:8080"]}})"),
      zone(R"({"SRVs": {"_a._tcp.marathon.mesos.": ["ip-9-0-2-1.a-1-s0.marathon.mesos.:8080"]}})"));
  CHECK(found.look.empty());
  CHECK(found.better.size() == 1);
}

TEST_CASE("zones with different domains are not compared name by name") {
  const auto found = compare_names(zone(R"({"As": {"a.corp.": ["10.0.0.1"]}})", "corp"),
                                   zone(R"({"As": {"a.mesos.": ["10.0.0.1"]}})"));
  REQUIRE(found.look.size() == 1);
  CHECK(found.look[0].contains("dns.domain"));
}

}  // namespace
}  // namespace muster::cli
