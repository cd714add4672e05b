// The choice of upstreams by zone, and the cache entries that survive a change of that choice.

#include "response_builder.hpp"

using namespace muster;
using namespace muster::dns;
using namespace muster::dns::testing;
using namespace std::chrono_literals;

TEST_SUITE_BEGIN("dns/forwarder");

namespace {

Upstream upstream_for(const ForwarderOptions& options, std::string_view host, std::uint16_t qtype) {
  Scene scene{options};
  return scene.forwarder.upstreams().at(ClientQuery{host, qtype}.forward(scene).upstream);
}

/// Returns the response code that a client receives while the only upstream refuses all queries.
std::uint16_t code_during_outage(Scene& scene, const ClientQuery& query) {
  const Forwarder::Send send = query.forward(scene);
  scene.reply_to(send, reply_of(send.query, rcode::kRefused, 0));
  return scene.only_reply().rcode;
}

ForwarderOptions with_corp_zone() {
  ForwarderOptions options = with_cache(asking({upstream(1)}));
  options.zone_upstreams = {{wire_name("corp"), {upstream(2)}}};
  return options;
}

}  // namespace

TEST_CASE("the DS query for a forwarded zone goes to the upstreams of its parent, if any") {
  using type::kDs;
  ForwarderOptions options = asking({upstream(1)});
  options.zone_upstreams = {{wire_name("child.example"), {upstream(2)}},
                            {wire_name("sub.child.example"), {upstream(3)}},
                            {wire_name("corp"), {upstream(4)}}};
  CHECK(upstream_for(options, "child.example", kDs) == upstream(1));
  CHECK(upstream_for(options, "corp", kDs) == upstream(1));
  CHECK(upstream_for(options, ".", kDs) == upstream(1));
  CHECK(upstream_for(options, "child.example", type::kSoa) == upstream(2));
  CHECK(upstream_for(options, "www.child.example", kDs) == upstream(2));
  CHECK(upstream_for(options, "sub.child.example", kDs) == upstream(2));
  options.upstreams.clear();
  CHECK(upstream_for(options, "child.example", kDs) == upstream(2));
  CHECK(upstream_for(options, "sub.child.example", kDs) == upstream(2));
}

TEST_CASE("a reload expires all entries, and keeps those whose upstreams are unchanged") {
  const std::vector queries{ClientQuery{"www.example"}, ClientQuery{"wiki.corp"},
                            ClientQuery{"corp", type::kDs}};
  ForwarderOptions options = with_corp_zone();
  Scene before{options};
  for (const ClientQuery& query : queries) query.resolve(before, {address_record(1)});
  std::vector is_kept{true, true, true};
  SUBCASE("no change") {}
  SUBCASE("another mode and a larger cache") {
    options.ordered_upstreams = true;
    options.cache_octets *= 2;
  }
  SUBCASE("an unrelated zone") {
    options.zone_upstreams[wire_name("a")] = {upstream(3)};
  }
  SUBCASE("other default upstreams") {
    options.upstreams = {upstream(3)};
    is_kept = {false, true, false};
  }
  SUBCASE("the same address with TLS") {
    options.upstreams = {over_tls(1)};
    is_kept = {false, true, false};
  }
  SUBCASE("a new zone for a cached name") {
    options.zone_upstreams[wire_name("example")] = {upstream(2)};
    is_kept = {false, true, true};
  }
  SUBCASE("a removed zone") {
    options.zone_upstreams.clear();
    is_kept = {true, false, true};
  }
  SUBCASE("no cache") {
    options.cache_octets = 0;
    is_kept = {false, false, false};
  }
  Scene after{options};
  after.forwarder.inherit_cache(after.now, before.forwarder);
  for (std::size_t i = 0; i < queries.size(); ++i) {
    CAPTURE(i);
    CHECK_FALSE(queries[i].cached(after));
    CHECK(code_during_outage(after, queries[i]) ==
          (is_kept[i] ? rcode::kNoError : rcode::kRefused));
  }
}

TEST_CASE("reloads force a lookup of a stale name, and do not extend its lifetime") {
  const ClientQuery query{"www.example"};
  Scene first{with_corp_zone()};
  query.resolve(first, {address_record(1)});
  Scene second{with_corp_zone()};
  second.forwarder.inherit_cache(second.now, first.forwarder);
  second.now += 23h;
  CHECK(code_during_outage(second, query) == rcode::kNoError);
  CHECK(query.cached(second));
  Scene third{with_corp_zone()};
  third.now = second.now;
  third.forwarder.inherit_cache(third.now, second.forwarder);
  CHECK_FALSE(query.cached(third));
  CHECK(code_during_outage(third, query) == rcode::kNoError);
  third.now += 1h;
  CHECK(code_during_outage(third, query) == rcode::kRefused);
}

TEST_CASE("a query that is in flight during a reload still receives the stale entry") {
  const ClientQuery query{"www.example"};
  Scene before{with_corp_zone()};
  query.resolve(before, {address_record(1)});
  before.now += 2h;
  query.forward(before);
  Scene after{with_corp_zone()};
  after.now = before.now;
  after.forwarder.inherit_cache(after.now, before.forwarder);
  before.advance(2s);
  CHECK(before.only_reply().records.size() == 1);
  CHECK(code_during_outage(after, query) == rcode::kNoError);
}

TEST_CASE("a reload moves the entries, and evicts those that exceed a smaller cache") {
  ForwarderOptions options = with_corp_zone();
  Scene before{options};
  for (int i = 0; i < 20; ++i) {
    ClientQuery{std::to_string(i) + ".example"}.resolve(before, {address_record(1)});
  }
  options.cache_octets = before.forwarder.cache().octets() / 2;
  Scene after{options};
  after.forwarder.inherit_cache(after.now, before.forwarder);
  CHECK(before.forwarder.cache().octets() == 0);
  CHECK(after.forwarder.cache().octets() <= options.cache_octets);
  CHECK(after.forwarder.cache().size() >= 9);
}

TEST_SUITE_END();
