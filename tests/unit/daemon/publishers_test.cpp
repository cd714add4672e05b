#include "daemon/gossip/publishers.hpp"

#include <filesystem>
#include <fstream>

#include <doctest/doctest.h>

#include "cluster/core/election.hpp"
#include "tests/support/test_folder.hpp"

using namespace muster;
using namespace muster::daemon;

namespace {

/// Two publishers' keys, as files.
struct Folder : testing::TestFolder {
  std::filesystem::path secret(char digit, std::filesystem::perms mode) const {
    const auto file = path() / std::string(1, digit);
    std::ofstream{file} << "# of node " << digit << '\n' << std::string(64, digit) << '\n';
    std::filesystem::permissions(file, mode);
    return file;
  }
  std::filesystem::path secret(char digit) const {
    return secret(digit, std::filesystem::perms::owner_read | std::filesystem::perms::owner_write);
  }
};

std::string public_of(char digit) {
  return gossip::to_string(gossip::public_key(*gossip::parse_key(std::string(64, digit))));
}

Config signing_config(const std::filesystem::path& key) {
  Config config;
  config.gossip.publishers = {public_of('1'), public_of('2')};
  config.gossip.signing_key_file = key;
  return config;
}

Member member(std::string id, std::map<std::string, std::string> metadata) {
  Member member;
  member.id = NodeId{std::move(id)};
  member.status = MemberStatus::alive;
  metadata.emplace(kObserverKey, "auto");
  metadata.emplace(kRoleKey, "publisher");
  member.metadata = std::move(metadata);
  return member;
}

std::string role(const Member& member) {
  const auto said = member.metadata.find(std::string{kRoleKey});
  return said == member.metadata.end() ? "" : said->second;
}

}  // namespace

TEST_CASE("who says that it publishes is not believed without a listed key's word for it") {
  const Folder folder;
  const Publishers first{signing_config(folder.secret('1')), NodeId{"first"}};
  const Publishers reader{signing_config({}), NodeId{"reader"}};
  CHECK(first.hindrance().empty());
  CHECK_FALSE(reader.hindrance().empty());
  CHECK(reader.endorsement().empty());
  const auto seen = reader.vetted({member("first", first.endorsement()), member("thief", {}),
                                   member("copy", first.endorsement()), member("reader", {})});
  CHECK(role(seen[0]) == "publisher");
  CHECK(role(seen[1]).empty());
  CHECK(seen[1].metadata.at(std::string{kObserverKey}) == "no");
  CHECK(role(seen[2]).empty());
  CHECK(role(seen[3]) == "publisher");  // itself
  const auto seats = reader.seats(seen);
  REQUIRE(seats.size() == 2);
  CHECK(seats[0] == std::pair{public_of('1'), std::vector<std::string>{"first"}});
  CHECK(seats[1].second.empty());
}

TEST_CASE("without a list everybody may publish") {
  const Publishers open{Config{}, NodeId{"one"}};
  CHECK(open.hindrance().empty());
  CHECK(open.notary() == nullptr);
  CHECK(role(open.vetted({member("two", {})})[0]) == "publisher");
}

TEST_CASE("a key file is read however an editor has saved it") {
  const Folder folder;
  const auto file = folder.secret('1');
  std::ofstream{file} << "\xEF\xBB\xBF# ours\r\n\r\n" << std::string(64, '1') << "\r\n";
  CHECK(read_key_file(file, "gossip.key_file", 1) ==
        std::vector{*gossip::parse_key(std::string(64, '1'))});
  std::ofstream{file} << "\xFF\xFE" << std::string(64, '1');
  CHECK_THROWS_WITH_AS(read_key_file(file, "gossip.key_file", 1), doctest::Contains("iconv"),
                       ConfigError);
}

TEST_CASE("a key that is not listed, is no secret or is none is said by name") {
  const Folder folder;
  const Publishers other{signing_config(folder.secret('3')), NodeId{"three"}};
  CHECK(other.hindrance().find(public_of('3')) != std::string::npos);
  Config speaks = signing_config(folder.secret('3'));
  speaks.mesos.source_is_agent = true;
  CHECK_THROWS_AS((Publishers{speaks, NodeId{"three"}}), ConfigError);
  CHECK_THROWS_AS((Publishers{signing_config(folder.path() / "none"), NodeId{"one"}}), Unavailable);
  const auto open = folder.secret('1', std::filesystem::perms::all);
  CHECK_THROWS_AS((Publishers{signing_config(open), NodeId{"one"}}), ConfigError);
}
