#include "mesos/core/packed_task.hpp"

#include <algorithm>
#include <array>
#include <concepts>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

// Packing and unpacking share one field list per type: fields(). The bytes never leave this
// process, so they need no version or validation.
namespace muster::mesos {
namespace {

// Stack buffers of these sizes let most values be packed in one pass.
constexpr std::size_t kTypicalTaskBytes = 512;
constexpr std::size_t kTypicalSliceBytes = std::size_t{32} * 1024;

template <class T, class Plain>
concept Is = std::same_as<std::remove_const_t<T>, Plain>;

// The structured bindings below stop compiling if a type gains a field.
template <class Codec>
void fields(Codec& codec, Is<KeyedValue> auto& label) {
  auto& [key, value] = label;
  codec(key, value);
}
template <class Codec>
void fields(Codec& codec, Is<DeclaredPort> auto& port) {
  auto& [name, protocol, number, scope, network_name, vips, policies, canaries] = port;
  codec(name, protocol, number, scope, network_name, vips, policies, canaries);
}
template <class Codec>
void fields(Codec& codec, Is<PortMapping> auto& mapping) {
  auto& [host_port, container_port, protocol] = mapping;
  codec(host_port, container_port, protocol);
}
template <class Codec>
void fields(Codec& codec, Is<ContainerAddress> auto& from) {
  auto& [address, network] = from;
  codec(address, network);
}
template <class Codec>
void fields(Codec& codec, Is<PortChoice> auto& choice) {
  auto& [index, name] = choice;
  codec(index, name);
}
template <class Codec>
void fields(Codec& codec, Is<ChosenVip> auto& vip) {
  auto& [port, protocol, value] = vip;
  codec(port, protocol, value);
}
template <class Codec>
void fields(Codec& codec, Is<ChosenPolicy> auto& policy) {
  auto& [port, value] = policy;
  codec(port, value);
}
/// Omits the agent, which PackedTask stores unpacked.
template <class Codec>
void fields(Codec& codec, Is<TaskInfo> auto& info) {
  auto& [agent, name, discovery_name, pod_executor, state, has_health_check, healthy, network,
         ports, host_ports, chosen_vips, chosen_policies, vips, policies, container_mappings,
         status_mappings, addresses, edge_labels, single, first_status_running, first_status_ms,
         canaries, chosen_canaries, misspelled_canary_key] = info;
  codec(name, discovery_name, pod_executor, state, has_health_check, healthy, network, ports,
        host_ports, chosen_vips, chosen_policies, vips, policies, container_mappings,
        status_mappings, addresses, edge_labels, single, first_status_running, first_status_ms,
        canaries, chosen_canaries, misspelled_canary_key);
}
template <class Codec>
void fields(Codec& codec, Is<Endpoint> auto& endpoint) {
  auto& [address, port] = endpoint;
  codec(address, port);
}
template <class Codec>
void fields(Codec& codec, Is<VipPolicy> auto& policy) {
  auto& [spread, locality, affinity_seconds, eject, slow_start_seconds] = policy;
  codec(spread, locality, affinity_seconds, eject, slow_start_seconds);
}
template <class Codec>
void fields(Codec& codec, Is<VipLabel> auto& label) {
  auto& [host, port, protocol, policy] = label;
  codec(host, port, protocol, policy);
}
template <class Codec>
void fields(Codec& codec, Is<TaskPort> auto& port) {
  auto& [name, protocol, number, discovery, container_port, endpoints, vips] = port;
  codec(name, protocol, number, discovery, container_port, endpoints, vips);
}
/// Omits the fields that do not come from Mesos, and the reference-counted ones (see PackedSlice).
template <class Codec>
void fields(Codec& codec, Is<Task> auto& task) {
  auto& [id, framework_id, agent_id, framework_name, name, discovery_name, state, health,
         health_by_marathon, agent_addresses, agent_zone, addresses, host_ports, ports, edge_labels,
         app, host_down, told, agent_unreachable, exclusion, single, started_ms] = task;
  codec(framework_name, name, discovery_name, state, health, agent_addresses, agent_zone, addresses,
        host_ports, ports, single, started_ms);
}

using VipHost = decltype(VipLabel::host);

/// Writes as much as fits in the buffer, and counts the full size.
class Packer {
 public:
  explicit Packer(std::span<std::byte> to) : to_{to} {}
  std::size_t size() const noexcept { return size_; }

  template <class... T>
  void operator()(const T&... values) {
    (put(values), ...);
  }

 private:
  void byte(std::uint8_t value) {
    if (size_ < to_.size()) to_[size_] = std::byte{value};
    ++size_;
  }
  void raw(std::span<const std::byte> bytes) {
    if (size_ + bytes.size() <= to_.size()) std::ranges::copy(bytes, to_.data() + size_);
    size_ += bytes.size();
  }
  void put(std::size_t number) {
    for (; number >= 0x80; number >>= 7U) byte(static_cast<std::uint8_t>(number | 0x80U));
    byte(static_cast<std::uint8_t>(number));
  }
  void put(std::uint32_t number) { put(std::size_t{number}); }
  void put(std::int64_t number) { put(static_cast<std::size_t>(number)); }
  void put(bool value) { byte(value ? 1 : 0); }
  template <class Enum>
  requires std::is_enum_v<Enum>
  void put(Enum value) { byte(static_cast<std::uint8_t>(value)); }
  void put(const std::string& text) {
    put(text.size());
    raw(std::as_bytes(std::span{text}));
  }
  void put(Port port) { put(std::size_t{port.number()}); }
  void put(const IpAddress& address) {
    put(address.is_v6());
    raw(std::as_bytes(address.octets()));
  }
  /// Omits the text of a name (see PackedSlice).
  void put(const VipHost& host) {
    const auto* address = std::get_if<IpAddress>(&host);
    put(address != nullptr);
    if (address != nullptr) put(*address);
  }
  template <class T>
  void put(const std::optional<T>& value) {
    put(value.has_value());
    if (value) put(*value);
  }
  template <class T>
  void put(const std::vector<T>& list) {
    put(list.size());
    for (const T& one : list) put(one);
  }
  void put(const Shared<Labels>& labels) {
    put(labels->size());
    for (const auto& [name, value] : *labels) (*this)(name, value);
  }
  template <class T>
  requires requires(Packer& packer, const T& value) { fields(packer, value); }
  void put(const T& value) { fields(*this, value); }

  std::span<std::byte> to_;
  std::size_t size_ = 0;
};

/// Returns the bytes that `write` passes to a Packer. It runs twice if they exceed `BufferBytes`.
template <std::size_t BufferBytes>
std::unique_ptr<const std::byte[]> pack(const auto& write) {
  std::array<std::byte, BufferBytes> buffer;
  Packer packer{buffer};
  write(packer);
  const std::size_t size = packer.size();
  std::unique_ptr<std::byte[]> bytes{new std::byte[size]};
  if (size <= buffer.size()) {
    std::ranges::copy(std::span{buffer}.first(size), bytes.get());
  } else {
    Packer again{{bytes.get(), size}};
    write(again);
  }
  return bytes;
}

/// Returns a placeholder to unpack into, because Port and IpAddress have no default value.
template <class T>
T placeholder() {
  const Port port = *Port::from(1);
  const IpAddress address{IpAddress::V4{}};
  if constexpr (std::same_as<T, Port>) {
    return port;
  } else if constexpr (std::same_as<T, IpAddress>) {
    return address;
  } else if constexpr (std::same_as<T, Endpoint> || std::same_as<T, VipLabel>) {
    return {address, port};
  } else if constexpr (std::same_as<T, TaskPort>) {
    return {.name = {},
            .protocol = {},
            .number = port,
            .container_port = {},
            .endpoints = {},
            .vips = {}};
  } else if constexpr (std::same_as<T, DeclaredPort>) {
    return {
        .name = {}, .protocol = {}, .number = port, .network_name = {}, .vips = {}, .policies = {}};
  } else if constexpr (std::same_as<T, PortMapping>) {
    return {port, port, {}};
  } else if constexpr (std::same_as<T, ContainerAddress>) {
    return {address, {}};
  } else {
    return T{};
  }
}

class Unpacker {
 public:
  explicit Unpacker(const std::byte* from) : from_{from} {}

  template <class... T>
  void operator()(T&... values) {
    (get(values), ...);
  }

 private:
  std::uint8_t byte() { return std::to_integer<std::uint8_t>(*from_++); }
  void get(std::size_t& number) {
    number = 0;
    for (unsigned shift = 0;; shift += 7) {
      const std::size_t part = byte();
      number |= (part & 0x7FU) << shift;
      if (part < 0x80) return;
    }
  }
  std::size_t count() {
    std::size_t number = 0;
    get(number);
    return number;
  }
  void get(std::uint32_t& number) { number = static_cast<std::uint32_t>(count()); }
  void get(std::int64_t& number) { number = static_cast<std::int64_t>(count()); }
  void get(bool& value) { value = byte() != 0; }
  template <class Enum>
  requires std::is_enum_v<Enum>
  void get(Enum& value) { value = static_cast<Enum>(byte()); }
  void get(std::string& text) {
    const std::size_t size = count();
    text.assign(reinterpret_cast<const char*>(from_), size);
    from_ += size;
  }
  void get(Port& port) { port = *Port::from(count()); }
  template <class Array>
  IpAddress address() {
    Array bytes{};
    for (auto& one : bytes) one = byte();
    return IpAddress{bytes};
  }
  void get(IpAddress& found) {
    found = byte() != 0 ? address<IpAddress::V6>() : address<IpAddress::V4>();
  }
  void get(VipHost& host) {
    if (byte() != 0) {
      get(host.emplace<IpAddress>(placeholder<IpAddress>()));
    } else {
      host.emplace<VipName>();
    }
  }
  template <class T>
  void get(std::optional<T>& value) {
    if (byte() != 0) get(value.emplace(placeholder<T>()));
  }
  template <class T>
  void get(std::vector<T>& list) {
    const std::size_t size = count();
    list.reserve(size);
    for (std::size_t i = 0; i < size; ++i) get(list.emplace_back(placeholder<T>()));
  }
  void get(Shared<Labels>& found) {
    Labels labels;
    for (std::size_t left = count(); left > 0; --left) {
      std::pair<std::string, std::string> label;
      (*this)(label.first, label.second);
      labels.emplace_hint(labels.end(), std::move(label));
    }
    if (!labels.empty()) found = Shared{std::move(labels)};
  }
  template <class T>
  requires requires(Unpacker& unpacker, T& value) { fields(unpacker, value); }
  void get(T& value) { fields(*this, value); }

  const std::byte* from_;
};

void for_each_vip_name(Is<Task> auto& task, auto visit) {
  for (auto& port : task.ports) {
    for (auto& label : port.vips) {
      if (auto* name = std::get_if<VipName>(&label.host)) visit(*name);
    }
  }
}

/// Stores the reference-counted fields outside the bytes, so that unpacked tasks still share them.
class PackedSlice final : public TaskSlice {
 public:
  PackedSlice(std::vector<TaskKey> task_keys, std::span<const Task> tasks)
      : TaskSlice{std::move(task_keys)}, bytes_{pack<kTypicalSliceBytes>([&](Packer& packer) {
          for (const Task& task : tasks) fields(packer, task);
        })} {
    references_.reserve(tasks.size());
    for (const Task& task : tasks) {
      references_.push_back({task.agent_id, task.edge_labels});
      for_each_vip_name(task, [this](const VipName& name) { vip_names_.push_back(name); });
    }
  }

  std::vector<Task> unpack() const override {
    std::vector<Task> tasks(keys().size());
    Unpacker unpacker{bytes_.get()};
    auto next_name = vip_names_.begin();
    for (std::size_t i = 0; i < tasks.size(); ++i) {
      Task& task = tasks[i];
      fields(unpacker, task);
      task.id = keys()[i].task;
      task.framework_id = keys()[i].framework;
      task.agent_id = references_[i].agent;
      task.edge_labels = references_[i].edge_labels;
      for_each_vip_name(task, [&](VipName& name) { name = *next_name++; });
    }
    return tasks;
  }

 private:
  struct References {
    AgentId agent;
    Shared<Labels> edge_labels;
  };

  std::unique_ptr<const std::byte[]> bytes_;
  std::vector<References> references_;  // one per task
  std::vector<VipName> vip_names_;      // one per label of a named VIP
};

}  // namespace

std::shared_ptr<const TaskSlice> pack_slice(std::span<const Task> tasks) {
  std::vector<TaskKey> keys;
  keys.reserve(tasks.size());
  for (const Task& task : tasks) keys.push_back(key_of(task));
  return std::make_shared<const PackedSlice>(std::move(keys), tasks);
}

PackedTask::PackedTask(const TaskInfo& info)
    : agent{info.agent}, bytes_{pack<kTypicalTaskBytes>([&](Packer& packer) {
        fields(packer, info);
      })} {}

TaskInfo PackedTask::unpack() const {
  TaskInfo info;
  info.agent = agent;
  Unpacker unpacker{bytes_.get()};
  fields(unpacker, info);
  return info;
}

}  // namespace muster::mesos
