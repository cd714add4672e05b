#pragma once

#include <filesystem>
#include <vector>

#include "base/result.hpp"
#include "mesos/core/master_info.hpp"
#include "mesos/core/zk_url.hpp"

/// The file `masters` in the state directory, which contains the masters that ZooKeeper listed
/// last. The replicated state lists masters too, but credentials must go only to masters that this
/// node has read from its configured ZooKeeper. Both functions block on the disk.
namespace muster::daemon {

/// Returns no masters if the file is missing or damaged, or belongs to another ZooKeeper URL.
std::vector<mesos::MasterInfo> load_masters(const std::filesystem::path& directory,
                                            const mesos::ZkUrl& zookeeper);
Result<void> store_masters(const std::filesystem::path& directory, const mesos::ZkUrl& zookeeper,
                           const std::vector<mesos::MasterInfo>& masters);

}  // namespace muster::daemon
