#pragma once
// The precompiled header of targets that do not use Asio: optimized.hpp, the rest of the standard
// library, and base/.

#include <algorithm>
#include <array>
#include <charconv>
#include <chrono>
#include <deque>
#include <filesystem>
#include <fstream>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <random>
#include <set>
#include <span>
#include <sstream>
#include <string>
#include <thread>
#include <unordered_map>
#include <utility>
#include <variant>
#include <vector>

#include "base/byte_reader.hpp"
#include "base/byte_writer.hpp"
#include "base/cluster_delta.hpp"
#include "base/container_network.hpp"
#include "base/member.hpp"
#include "base/observation.hpp"
#include "base/prefix.hpp"
#include "base/result.hpp"
#include "base/text.hpp"
#include "base/time.hpp"
#include "cmake/fast_build/optimized.hpp"

namespace muster::fast_build {

inline void use_standard_types(std::string& text, std::size_t size, unsigned number,
                               std::uint16_t half, std::int64_t integer, TimePoint time,
                               Duration duration) {
  std::pair<std::string, std::string> pair;
  std::vector<std::string> texts;
  std::function<void()> function;
  use_keys(size, number, half);
  use_elements(integer, time, duration, pair, texts);
  use_values(function);
  use_map(text, number);
  use_map(text, texts);
  use_map(text, time);
  Result<std::string, std::string> result{boost::system::in_place_value, text};
  use_values(result);
  std::filesystem::path path = std::filesystem::path{text} / text.c_str() / std::as_const(text);
  use_elements(path);
  text = path.string();
}

inline void use_addresses(IpAddress& address, Endpoint& endpoint, Port& port, Prefix& prefix,
                          Vip& vip) {
  std::string text;
  std::size_t size = 0;
  use_keys(address, endpoint, port, vip);
  use_elements(prefix);
  use_map(address, text);
  use_map(endpoint, size);
}

inline void use_cluster_types(Task& task, Agent& agent, Framework& framework, Master& master,
                              VipAllocation& allocation, VipLabel& label, TaskPort& port,
                              Member& member, Problem& problem, ContainerNetwork& network,
                              ClusterDelta& delta, Observation& observation) {
  TaskKey key;
  AgentId agent_id;
  FrameworkId framework_id;
  Change<Task> change;
  use_keys(key, agent_id, framework_id);
  use_elements(task, label, port, member, problem, network, change);
  use_values(agent, framework, master, allocation, delta, observation);
  use_shared(task);
  use_shared(agent);
  (void)(task == task && agent == agent && framework == framework);
}

}  // namespace muster::fast_build
