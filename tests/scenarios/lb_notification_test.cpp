#include <cstdint>
#include <optional>
#include <poll.h>
#include <string>
#include <vector>

#include <doctest/doctest.h>

#include "base/io/nft/fields.hpp"
#include "base/io/nft/notifications.hpp"
#include "base/io/nft/table_watch.hpp"
#include "base/io/nft/table_writer.hpp"
#include "base/io/nft/tables.hpp"
#include "tests/scenarios/lb_fixture.hpp"

namespace muster::nft {
namespace {

constexpr std::uint32_t kLargeCount = 8192;  // the buckets of one address of direct return

/// A namespace with the set `s` in the table `t`, a writer, and two watches of that table.
class WatchedTable {
 public:
  WatchedTable() { netns.shell("nft 'table ip t { set s { type mark; }; }'"); }

  Result<void> add(std::uint32_t first, std::uint32_t count, const char* set = "s") {
    std::vector<Element> elements;
    elements.reserve(count);
    for (std::uint32_t key = first; key < first + count; ++key)
      elements.push_back({Fields{}.host(key), std::nullopt});
    netlink::Writer out;
    begin_batch(out, socket.next_sequence());
    write_elements(out, socket, {"t", Family::v4, set}, false, elements);
    return commit(socket, out);
  }

  Result<void> flush() {
    netlink::Writer out;
    begin_batch(out, socket.next_sequence());
    begin(out, NFT_MSG_DELSETELEM, 0, socket.next_sequence(), nf_family(Family::v4));
    out.text(NFTA_SET_ELEM_LIST_TABLE, "t");
    out.text(NFTA_SET_ELEM_LIST_SET, "s");
    out.end();
    return commit(socket, out);
  }

  void add_with_nft() const { netns.shell("nft add element ip t s '{ 1000000 }'"); }

  /// Returns what both watches have received: "nothing", "changes" or "gap".
  std::string received() {
    const std::string result = received_by(first_);
    CHECK(received_by(second_) == result);
    return result;
  }

  testing::Netns netns;
  netlink::Socket socket =
      netns.run([] { return netlink::Socket::open(NETLINK_NETFILTER).value(); });

 private:
  TableWatch open_watch() const {
    return netns.run([] { return TableWatch::open({"t"}, {}).value(); });
  }
  static bool is_readable(const TableWatch& watch) {
    pollfd descriptor{watch.fd(), POLLIN, 0};
    return ::poll(&descriptor, 1, 0) == 1;
  }
  static std::string received_by(TableWatch& watch) {
    std::string result = "nothing";
    while (is_readable(watch)) result = watch.drain().lost || result == "gap" ? "gap" : "changes";
    return result;
  }

  TableWatch first_ = open_watch();
  TableWatch second_ = open_watch();
};

TEST_CASE("notifications: no watch listens during a large transaction") {
  MUSTER_NEEDS_NETNS();
  MUSTER_EXCEPT_IPTABLES("requires nf_tables");
  WatchedTable table;
  REQUIRE(table.received() == "changes");
  REQUIRE(table.add(0, kLargeCount).has_value());
  CHECK(table.received() == "nothing");

  // Routine transactions cause no pause, in which other programs' changes would be missed.
  REQUIRE(table.add(kLargeCount, 1000).has_value());
  CHECK(table.received() == "changes");
  REQUIRE(table.flush().has_value());
  CHECK(table.received() == "changes");
  table.add_with_nft();
  CHECK(table.received() == "changes");
}

TEST_CASE("notifications: a rejected transaction ends the pause") {
  MUSTER_NEEDS_NETNS();
  MUSTER_EXCEPT_IPTABLES("requires nf_tables");
  WatchedTable table;
  table.received();
  CHECK_FALSE(table.add(0, kLargeCount, "missing").has_value());
  CHECK(table.received() == "nothing");
  table.add_with_nft();
  CHECK(table.received() == "changes");
}

TEST_CASE("notifications: a transaction during a pause is reported, only in its own namespace") {
  MUSTER_NEEDS_NETNS();
  MUSTER_EXCEPT_IPTABLES("requires nf_tables");
  WatchedTable table;
  WatchedTable elsewhere;
  table.received();
  elsewhere.received();
  const auto done = without_notifications(table.socket, [&] {
    const auto added = table.add(0, kLargeCount);  // a nested pause, which must not end this one
    table.add_with_nft();
    elsewhere.add_with_nft();
    CHECK(table.received() == "nothing");
    return added;
  });
  REQUIRE(done.has_value());
  CHECK(table.received() == "gap");
  CHECK(elsewhere.received() == "changes");
}

}  // namespace
}  // namespace muster::nft
