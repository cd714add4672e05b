#pragma once
// The precompiled header of targets that do not use Asio: the standard library and base/.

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
#include "cmake/fast_build/instantiate.hpp"

namespace muster::fast_build {

inline void use_strings(std::string& text, std::string_view view, const char* literal) {
  const std::string& fixed = text;
  text = literal + fixed + literal + fixed + ' ' + (fixed + literal) + (fixed + fixed);
  text =
      literal + std::string{view} + std::string(1, ' ') + (fixed + ' ') + (fixed + text.substr(1));
  text += fixed;
  text += view;
  text += literal;
  text += ' ';
  text = view;
  text = literal;
  text.append(literal, 1).append(1, ' ').append(view).insert(0, fixed).replace(0, 1, fixed);
  text.erase(text.find(' '), text.find(literal) + text.find(fixed) + text.rfind(' '));
  text.reserve(view.find(' ') + view.find(view) + view.find(literal) + view.rfind(' '));
  text.resize(view.find_first_of(literal) + view.find_first_not_of(literal));
  if (fixed == literal || fixed == view || view == literal || view.substr(1) == view) text.clear();
  if (fixed.starts_with(literal) || view.starts_with(literal) || view.ends_with(literal)) text = {};
  text = std::string{fixed.begin(), fixed.end()};
  std::vector<std::string> all;
  all.emplace_back(view);
  all.emplace_back(literal);
  std::ranges::sort(all);
  if (std::ranges::find(all, fixed) == all.end()) all.resize(1);
  std::filesystem::path path = std::filesystem::path{fixed} / literal / fixed;
  use_elements(path);
  text = path.string();
}

inline void use_standard_types(std::string& text, std::string_view view, std::size_t size,
                               unsigned number, std::uint16_t half, std::uint8_t octet,
                               std::byte byte, std::int64_t integer, TimePoint time,
                               Duration duration) {
  std::pair<std::string, std::string> pair;
  std::vector<std::string> texts;
  std::function<void()> function;
  use_keys(text, view, size, number, half);
  use_elements(octet, byte, integer, time, duration, pair, texts);
  use_values(function);
  std::vector<std::uint8_t>(size).resize(size);
  std::vector<std::byte>(size).resize(size);
  use_map(text, text);
  use_map(text, size);
  use_map(text, number);
  use_map(text, texts);
  use_map(text, time);
  Result<std::string, std::string> result{boost::system::in_place_value, text};
  use_values(result);
  time = std::min(time + duration, std::max(time - duration, time + std::chrono::seconds{1}));
  if (time - time < duration || time - time >= std::chrono::seconds{1}) {
    duration = std::chrono::duration_cast<Duration>(time - time);
  }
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
