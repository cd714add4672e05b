#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <sstream>
#include <sys/socket.h>
#include <sys/un.h>
#include <thread>
#include <unistd.h>

#include <boost/json.hpp>
#include <doctest/doctest.h>

#include "cli/ask.hpp"
#include "cli/commands.hpp"
#include "cli/migrate/json_settings.hpp"
#include "cli/setup/keys.hpp"
#include "cli/show/find_vip.hpp"
#include "cli/show/status.hpp"
#include "cli/table.hpp"
#include "gossip/io/seal.hpp"
#include "tests/support/test_folder.hpp"

namespace muster::cli {
namespace {

namespace json = boost::json;
using api::from_json;

TEST_CASE("a query value keeps only its unreserved characters") {
  CHECK(escaped("aZ9-._~ +/[é]&") == "aZ9-._~%20%2B%2F%5B%C3%A9%5D%26");
}

TEST_CASE("an imported string is written on one line in double quotes") {
  CHECK(toml_string("") == R"("")");
  CHECK(toml_string("é'\"\\\n\x01\x7F") == R"("é'\"\\\n\u0001\u007F")");
}

TEST_CASE("printable text cannot drive a terminal") {
  struct Row {
    std::string what, text, expected;
  };
  const std::vector<Row> rows{
      {"escape", "\x1b[2Jx", "?[2Jx"},
      {"newline and tab", "a\nb\tc", "a?b?c"},
      {"DEL", "a\x7f", "a?"},
      {"C1 control", "a\xc2\x9b", "a??"},
      {"right-to-left override", "a\xe2\x80\xaehgf", "a???hgf"},
      {"isolate", "\xe2\x81\xa6", "???"},
      {"cut short", "a\xe2\x82", "a??"},
      {"overlong", "\xc0\xaf", "??"},
      {"lone continuation", "\x80", "?"},
      {"beyond Unicode", "\xf5\x80\x80\x80", "????"},
      {"letters", "Grüße, 世界 ✓", "Grüße, 世界 ✓"},
      {"a zero-width space", "a\u200Bb", "a???b"},
      {"a soft hyphen", "a\u00ADb", "a??b"},
      {"a byte-order mark", "\uFEFFb", "???b"},
  };
  for (const Row& row : rows) {
    CAPTURE(row.what);
    CHECK(printable(row.text) == row.expected);
  }
}

TEST_CASE("a table is as wide as its characters") {
  CHECK(table({{"A", "B"}, {"ü", "x"}, {"long", ""}}) == "A     B\nü     x\nlong\n");
  CHECK(table({{"A", "B"}, {"世界", "x"}, {"e\u0301", "y"}}) ==
        "A     B\n世界  x\ne\u0301     y\n");
}

TEST_CASE("one long cell widens its own row alone") {
  const std::string name(70, 'n');
  CHECK(table({{"A", "B"}, {name, "x"}, {"long", "y"}}) == "A     B\n" + name + "  x\nlong  y\n");
  CHECK(table({{"A", "B"}, {name, "x"}, {name, "y"}}) ==
        "A" + std::string(71, ' ') + "B\n" + name + "  x\n" + name + "  y\n");
}

TEST_CASE("what the daemon says is wrong comes as lines, and a daemon that does not say is well") {
  const json::value status = json::parse(R"({"ready": true, "problems": [
      {"kind": "cut_off", "level": "bad", "text": "This node is\n cut off", "since_seconds": 240},
      {"kind": "state_old", "level": "warn", "text": "The state is old", "since_seconds": 30}]})");
  CHECK(show_problems(from_json<api::Status>(status)) ==
        "✗ This node is? cut off (for 4 min)\n! The state is old (for 30 s)\n");
  CHECK(show_problems(from_json<api::Status>(json::parse(R"({"ready": true})"))).empty());
}

TEST_CASE("status says by which rules driver ipvs guards its VIPs") {
  const auto line = [](const std::string& driver, const std::string& guard,
                       const std::string& error = {}) {
    return balancer_line(
        {.driver = driver, .guard = guard, .vips = 1, .backends = 3, .last_error = error});
  };
  CHECK(line("ipvs", "iptables") == "ipvs with iptables, 1 VIP, 3 backends");
  CHECK(line("ipvs", "nft") == "ipvs, 1 VIP, 3 backends");
  CHECK(line("nft", "") == "nft, 1 VIP, 3 backends");
  CHECK(line("ipvs", "iptables", "the lock is held") ==
        "ipvs with iptables, 1 VIP, 3 backends; the lock is held");
  CHECK(line("off", "", "no driver can run") == "off; no driver can run");
  CHECK(balancer_line({.driver = "ipvs", .vips = 2, .backends = 2, .last_error = ""}) ==
        "ipvs, 2 VIPs, 2 backends");
}

json::value vip(const std::string& name, const std::string& address,
                const std::string& protocol = "tcp") {
  return json::object{{"vip", name}, {"address", address}, {"protocol", protocol}};
}

TEST_CASE("what fits a terminal neither scrolls nor wraps") {
  CHECK(fit("a\nb\nc\n", 4, 80) == "a\nb\nc\n");
  CHECK(fit("a\nb\nc\n", 3, 80) == "a\nb\n");
  CHECK(fit("\u00e4bc\n\n\u00e4\u00f6\u00fcd\n", 9, 3) == "\u00e4bc\n\n\u00e4\u00f6\u00fc\n");
  CHECK(fit("abc\n", 0, 3).empty());
  CHECK(fit("a世界\n", 9, 4) == "a世\n");
}

TEST_CASE("a VIP is found by whatever people call it") {
  const auto vips = from_json<api::Vips>(json::array{
      vip("web.marathon.l4lb.thisdcos.directory:80", "11.0.0.1:80"),
      vip("web.marathon.l4lb.thisdcos.directory:443", "11.0.0.1:443"),
      vip("web.other.l4lb.thisdcos.directory:80", "11.0.0.2:80"),
      vip("dns.marathon.l4lb.thisdcos.directory:53", "11.0.0.3:53"),
      vip("dns.marathon.l4lb.thisdcos.directory:53", "11.0.0.3:53", "udp"),
      vip("[fd01::5]:80", "[fd01::5]:80"),
      vip("10.9.8.7:80", "10.9.8.7:80"),
      vip("shopcart.marathon.l4lb.thisdcos.directory:80", "11.0.0.4:80"),
  });
  struct Row {
    std::string name;
    std::vector<std::string> expected;
  };
  const std::vector<Row> rows{
      {"", {}},
      {"we", {}},
      {":80", {}},
      {"web.marathon:81", {}},
      {"web", {"web.marathon:80/tcp", "web.marathon:443/tcp", "web.other:80/tcp"}},
      {"web:443", {"web.marathon:443/tcp"}},
      {"web.other", {"web.other:80/tcp"}},
      {"/web.other:80", {"web.other:80/tcp"}},
      {"WEB.Other.l4lb.thisdcos.directory.", {"web.other:80/tcp"}},
      {"dns.marathon:53", {"dns.marathon:53/tcp", "dns.marathon:53/udp"}},
      {"dns:53/udp", {"dns.marathon:53/udp"}},
      {"11.0.0.1", {"web.marathon:80/tcp", "web.marathon:443/tcp"}},
      {"11.0.0.1:443", {"web.marathon:443/tcp"}},
      {"fd01::5", {"fd01::5:80/tcp"}},
      {"[fd01::5]:80/tcp", {"fd01::5:80/tcp"}},
      {"fd01::5:80/tcp", {"fd01::5:80/tcp"}},
      {"10.9.8.7:80", {"10.9.8.7:80/tcp"}},
      {"/shop/cart", {"shopcart.marathon:80/tcp"}},
      {"/shop/cart:80/tcp", {"shopcart.marathon:80/tcp"}},
      {"/shop/cart:80/udp", {}},
  };
  for (const Row& row : rows) {
    CAPTURE(row.name);
    std::vector<std::string> found;
    for (const api::Vip& each : find_vips(vips, row.name)) found.push_back(label_of(each));
    CHECK(found == row.expected);
  }
}

/// Returns the VIP names in `message`, in order and separated by spaces.
std::string suggested_vips(const std::string& message) {
  std::string names;
  std::istringstream words{message};
  for (std::string word; words >> word;) {
    const std::size_t protocol = word.find("/tcp");
    if (protocol == std::string::npos) continue;
    names += (names.empty() ? "" : " ") + word.substr(0, protocol) + "/tcp";
  }
  return names;
}

TEST_CASE("a name that is none comes with what was probably meant") {
  const auto vips = from_json<api::Vips>(json::array{
      vip("web.marathon.l4lb.thisdcos.directory:80", "11.0.0.1:80"),
      vip("checkout.marathon.l4lb.thisdcos.directory:80", "11.0.0.2:80"),
      vip("checkout-admin.marathon.l4lb.thisdcos.directory:80", "11.0.0.3:80"),
  });
  struct Row {
    std::string name, hint;
  };
  const std::vector<Row> rows{
      {"wbe", "web.marathon:80/tcp"},
      {"web.maraton:80", "web.marathon:80/tcp"},
      {"chekout.marathon", "checkout.marathon:80/tcp"},
      {"check", "checkout.marathon:80/tcp checkout-admin.marathon:80/tcp"},
      {"web:81", "web.marathon:80/tcp"},
      {"zzzzzz", ""},
      {"", ""},
  };
  for (const Row& row : rows) {
    CAPTURE(row.name);
    const std::string message = no_such_vip(vips, row.name);
    CHECK(message.find('"' + row.name + '"') != std::string::npos);
    CHECK(suggested_vips(message) == row.hint);
    CHECK((message.find("muster vips") != std::string::npos) == row.hint.empty());
  }
  json::array many;
  for (const char* other : {"a-web", "b-web", "c-web", "d-web", "e-web", "f-web", "web"}) {
    many.push_back(vip(std::string{other} + ".marathon.l4lb.thisdcos.directory:80", "11.0.0.1:80"));
  }
  CHECK(suggested_vips(no_such_vip(from_json<api::Vips>(many), "web:81"))
            .starts_with("web.marathon:80/tcp "));
  CHECK(no_such_vip({}, "web").find("muster vips") != std::string::npos);
}

TEST_CASE("a dual-stack VIP is counted and suggested once") {
  CHECK(
      balancer_line(
          {.driver = "nft", .vips = 11, .backends = 20, .last_error = "", .dual_stack_vips = 4}) ==
      "nft, 7 VIPs, 20 backends");
  const auto vips = from_json<api::Vips>(json::array{
      vip("web.marathon.l4lb.thisdcos.directory:80", "11.0.0.1:80"),
      vip("web.marathon.l4lb.thisdcos.directory:80", "[fd01:c::1]:80"),
  });
  CHECK(suggested_vips(no_such_vip(vips, "web:81")) == "web.marathon:80/tcp");
}

TEST_CASE("a task without a VIP is found by the names that people give it") {
  const auto vips = from_json<api::Vips>(json::array{
      vip("db.marathon.l4lb.thisdcos.directory:80", "11.0.0.1:80"),
      vip("cart.marathon.l4lb.thisdcos.directory:80", "11.0.0.2:80"),
  });
  struct Row {
    std::string name;
    std::vector<std::string> apps;
  };
  const std::vector<Row> rows{
      {"/shop/web", {"web.shop", "web"}},
      {"/shop/web:80/tcp", {"web.shop", "web"}},
      {"/shop/cart", {"cart.shop"}},
      {"batch", {"batch"}},
      {"batch.marathon:80", {"batch.marathon", "batch"}},
      {"db.maraton:80", {"db.maraton"}},
      {"db:81", {}},
      {"/", {}},
      {"", {}},
  };
  for (const Row& row : rows) {
    CAPTURE(row.name);
    CHECK(candidate_apps(vips, row.name) == row.apps);
  }
}

TEST_CASE("spans of time are said as people say them") {
  CHECK(span(0.4) == "0 s");
  CHECK(span(119) == "119 s");
  CHECK(span(3600) == "60 min");
  CHECK(span(90'000) == "25 h");
  CHECK(span(1e6) == "11 d");
  CHECK(span(std::nullopt).empty());
}

TEST_CASE("keys: a key file is edited line by line, and comments stay") {
  const std::string one(64, '1');
  const std::string two(64, '2');
  const std::string id_one = gossip::key_id(*gossip::parse_key(one));
  const std::string id_two = gossip::key_id(*gossip::parse_key(two));
  CHECK(id_one.size() == 8);
  CHECK(id_one != id_two);
  const std::string file = "# ours\n" + one + "\n";
  const auto edit = [](const std::string& text, const char* action, const std::string& key) {
    KeysOptions options;
    options.action = action;
    options.id = gossip::key_id(*gossip::parse_key(key));
    return edit_key_file(text, options, key);
  };
  const std::string both = edit(file, "add", two);
  CHECK(both == "# ours\n" + one + "\n" + two + "\n");
  CHECK(edit(both, "use", two) == "# ours\n" + two + "\n" + one + "\n");
  CHECK(edit(both, "drop", two) == file);
  CHECK(edit("\xEF\xBB\xBF" + one + "\n" + two + "\n", "use", two) == two + "\n" + one + "\n");
  // A repeated action changes nothing, not even a missing final newline.
  CHECK(edit(both, "add", two) == both);
  CHECK(edit(one, "use", one) == one);
  CHECK(edit(file, "drop", two) == file);
  CHECK(edit(file, "use", two).empty());
  CHECK(edit(file, "drop", one).empty());  // the last one
  std::string full = both;
  for (char digit = 'a'; digit <= 'f'; ++digit) full += std::string(64, digit) + '\n';
  CHECK(edit(full, "add", two) == full);
  CHECK(edit(full, "add", std::string(64, '3')).empty());
}

/// A node's key file, behind a link, and a daemon that answers everything with the same.
class Node {
 public:
  explicit Node(std::string answer) : answer_{std::move(answer) + '\n'} {
    std::filesystem::create_directory(file().parent_path());
    std::ofstream{file()} << one << '\n' << two << '\n';
    std::filesystem::permissions(file(), static_cast<std::filesystem::perms>(0640));
    std::filesystem::create_symlink(file(), link());
    sockaddr_un at{};
    at.sun_family = AF_UNIX;
    std::strcpy(at.sun_path, socket().c_str());
    REQUIRE(::bind(listener_, reinterpret_cast<const sockaddr*>(&at), sizeof at) == 0);
    REQUIRE(::listen(listener_, 8) == 0);
    thread_ = std::thread{[this] { serve(); }};
  }
  ~Node() {
    ::shutdown(listener_, SHUT_RDWR);
    thread_.join();
    ::close(listener_);
  }
  std::filesystem::path socket() const { return folder_.path() / "socket"; }
  std::filesystem::path file() const { return folder_.path() / "real" / "key"; }
  std::filesystem::path link() const { return folder_.path() / "key"; }
  std::string first_key() const {
    std::ifstream in{file()};
    std::string line;
    std::getline(in, line);
    return line;
  }
  int use_second(const std::filesystem::path& configured) const {
    return change("use", two, configured);
  }
  int change(const std::string& action, const std::string& key,
             const std::filesystem::path& configured) const {
    return keys({.action = action,
                 .id = gossip::key_id(*gossip::parse_key(key)),
                 .file = configured,
                 .socket = socket()});
  }

  const std::string one = std::string(64, '1');
  const std::string two = std::string(64, '2');

 private:
  void serve() {
    for (int peer = 0; (peer = ::accept(listener_, nullptr, nullptr)) >= 0; ::close(peer)) {
      char request[200];
      (void)::recv(peer, request, sizeof request, 0);
      std::string answer = answer_;
      const std::size_t at = answer.find("LINK");
      if (at != std::string::npos) answer.replace(at, 4, link().string());
      (void)::send(peer, answer.data(), answer.size(), MSG_NOSIGNAL);
    }
  }

  std::string answer_;
  muster::testing::TestFolder folder_;
  int listener_ = ::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
  std::thread thread_;
};

TEST_CASE("keys: a linked key file stays a link, and what it leads to keeps its mode") {
  const Node node{R"({"ok": true, "file": "LINK", "alive": 1, "keys": []})"};
  CHECK(node.use_second(node.link()) == kGood);
  CHECK(node.first_key() == node.two);
  CHECK(std::filesystem::is_symlink(node.link()));
  CHECK(std::filesystem::status(node.file()).permissions() ==
        static_cast<std::filesystem::perms>(0640));
}

TEST_CASE("keys: the configuration says which file is changed, not the daemon") {
  const Node node{R"({"ok": true, "file": "LINK", "alive": 1, "keys": []})"};
  CHECK(node.use_second("/etc/muster/gossip.key") == kFailed);
  CHECK(node.use_second({}) == kFailed);
  CHECK(node.first_key() == node.one);
}

TEST_CASE("keys: one that no daemon has read yet is not used while others live") {
  const Node node{R"({"ok": true, "file": "LINK", "alive": 3, "keys":
      [{"id": "00000000", "here": true, "have": 3, "seal": 3}]})"};
  CHECK(node.use_second(node.link()) == kTrouble);
  CHECK(node.first_key() == node.one);
}

TEST_CASE("keys: none is used or dropped that leaves a node alone that is away") {
  const std::string id_one = gossip::key_id(*gossip::parse_key(std::string(64, '1')));
  const std::string id_two = gossip::key_id(*gossip::parse_key(std::string(64, '2')));
  const auto answer = [&](const std::string& absent) {
    return R"({"ok": true, "file": "LINK", "alive": 2, "keys": [{"id": ")" + id_one +
           R"(", "here": true, "have": 2, "seal": 0}, {"id": ")" + id_two +
           R"(", "here": true, "have": 2, "seal": 2}], "absent": [{"node": "10.0.0.3:61420", )"
           R"("status": "left", "keys": [)" +
           absent + "]}]}";
  };
  const std::string both = '"' + id_two + "\", \"" + id_one + '"';
  struct Row {
    std::string absent;
    std::string action;
    std::string key;
    int status;
  };
  const std::vector<Row> rows{
      {'"' + id_one + '"', "use", std::string(64, '2'), kTrouble},
      {both, "use", std::string(64, '2'), kGood},
      {'"' + id_one + '"', "drop", std::string(64, '1'), kTrouble},
      {both, "drop", std::string(64, '1'), kGood},
  };
  for (const Row& row : rows) {
    CAPTURE(row.absent);
    CAPTURE(row.action);
    const Node node{answer(row.absent)};
    CHECK(node.change(row.action, row.key, node.link()) == row.status);
  }
}

}  // namespace
}  // namespace muster::cli
