#include "daemon/mesos/master_cache.hpp"

#include <string>
#include <string_view>

#include <boost/json/object.hpp>
#include <boost/json/serialize.hpp>

#include "base/io/state_file.hpp"
#include "base/text.hpp"

// The first line is the ZooKeeper URL without credentials. Each further line is a master in the
// format of its znode, starting with the leader.
namespace muster::daemon {
namespace {

constexpr std::string_view kMastersFile = "masters";
constexpr std::size_t kMaxMastersFileBytes = std::size_t{64} << 10;

}  // namespace

std::vector<mesos::MasterInfo> load_masters(const std::filesystem::path& directory,
                                            const mesos::ZkUrl& zookeeper) {
  const auto bytes = read_file(directory / kMastersFile, kMaxMastersFileBytes);
  if (!bytes) return {};
  const std::string_view text{reinterpret_cast<const char*>(bytes->data()), bytes->size()};
  const auto lines = split(text, "\r\n");
  if (lines.empty() || lines.front() != to_string(zookeeper)) return {};
  std::vector<mesos::MasterInfo> masters;
  for (std::size_t i = 1; i < lines.size() && masters.size() < mesos::kMaxMasters; ++i) {
    auto master = mesos::parse_master_info(lines[i]);
    if (!master) return {};
    masters.push_back(*std::move(master));
  }
  return masters;
}

Result<void> store_masters(const std::filesystem::path& directory, const mesos::ZkUrl& zookeeper,
                           const std::vector<mesos::MasterInfo>& masters) {
  std::string text = to_string(zookeeper) + '\n';
  for (const auto& [endpoint, hostname] : masters) {
    const boost::json::object address{{"ip", endpoint.address.to_string()},
                                      {"port", endpoint.port.number()}};
    text += serialize(boost::json::object{{"address", address}, {"hostname", hostname}}) + '\n';
  }
  return replace_file(directory / kMastersFile, text);
}

}  // namespace muster::daemon
