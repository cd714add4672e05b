#include "edge/core/layout.hpp"

#include <algorithm>
#include <optional>
#include <vector>

#include "edge/core/slots.hpp"

namespace muster::edge {
namespace {

constexpr std::size_t kLowSparesDivisor = 4;  // spares are low below a quarter of the target

bool fits(const std::string& backend, const Definition& definition) {
  if (!definition.kind) return backend == definition.own;
  const auto name = ordinary_name(backend);
  return name && name->kind == *definition.kind;
}

bool is_free(const Slots& slots) {
  return std::ranges::none_of(slots, [](const Slot& slot) { return slot.serves || slot.busy; });
}

class Planner {
 public:
  Planner(const Backends& running, const std::map<std::string, AppPort>& owners,
          const std::map<AppPort, Need>& needs)
      : running_{running}, needs_{needs} {
    for (const auto& [backend, port] : owners) {
      if (!running.contains(backend) || !needs.contains(port)) continue;
      if (needs.at(port).definition.restricted && !is_own_name(backend)) continue;
      layout_.now.emplace(port, backend);
    }
    for (const auto& [port, backend] : layout_.now) assigned_.insert(backend);
    for (const auto& [name, slots] : running) {
      if (assigned_.contains(name) || !is_free(slots)) continue;
      if (const auto ordinary = ordinary_name(name))
        free_[ordinary->kind].emplace(slots.size(), name);
    }
  }

  Layout plan() {
    for (const auto& [port, need] : needs_) {
      const auto current = layout_.now.find(port);
      if (current != layout_.now.end() && fits(current->second, need.definition)) {
        layout_.next[port] = current->second;
      }
    }
    for (const auto& [port, need] : needs_) {
      if (!layout_.next.contains(port)) assign_backend(port, need);
    }
    for (const auto& [port, backend] : layout_.next) {
      layout_.sizes[backend] = slots_for(needs_.at(port).instances, size_of(backend));
    }
    for (const Spares& spares : all_kinds()) keep_spares(spares);
    return std::move(layout_);
  }

 private:
  std::size_t size_of(const std::string& backend) const {
    const auto found = running_.find(backend);
    return found == running_.end() ? 0 : found->second.size();
  }

  /// Takes the smallest free backend that is large enough, or else the largest.
  std::optional<std::string> take_free_backend(const Kind& kind, std::size_t instances) {
    auto& candidates = free_[kind];
    if (candidates.empty()) return std::nullopt;
    const std::size_t size = std::min(slots_for(instances, 0), candidates.rbegin()->first);
    return candidates.extract(candidates.lower_bound({size, {}})).value().second;
  }

  void assign_backend(const AppPort& port, const Need& need) {
    std::optional<std::string> found;
    if (need.definition.kind) {
      found = take_free_backend(*need.definition.kind, need.instances);
    } else if (running_.contains(need.definition.own)) {
      found = need.definition.own;
    }
    if (found) {
      layout_.now[port] = layout_.next[port] = *found;
    } else {
      layout_.waiting.insert(port);
      layout_.next[port] =
          need.definition.kind ? new_name(*need.definition.kind) : need.definition.own;
    }
    assigned_.insert(layout_.next[port]);
  }

  std::string new_name(const Kind& kind) {
    for (std::size_t& number = numbers_[kind];;) {
      std::string name = backend_name(kind, ++number);
      if (!running_.contains(name) && !assigned_.contains(name)) return name;
    }
  }

  /// Keeps the running spare backends in the files, up to twice the target.
  void keep_spares(const Spares& spares) {
    std::size_t spare_count = 0;
    for (const auto& [name, slots] : running_) {
      const auto ordinary = ordinary_name(name);
      if (!ordinary || ordinary->kind != spares.kind || layout_.sizes.contains(name)) continue;
      if (!assigned_.contains(name)) ++spare_count;
      if (spare_count <= 2 * spares.backends) layout_.sizes[name] = slots_for(0, slots.size());
    }
    if (!running_.empty() && spare_count < spares.backends / kLowSparesDivisor)
      layout_.short_of_spares = true;
    for (; spare_count < spares.backends; ++spare_count) {
      const std::string name = new_name(spares.kind);
      assigned_.insert(name);
      layout_.sizes[name] = kSpareSlots;
    }
  }

  const Backends& running_;
  const std::map<AppPort, Need>& needs_;
  std::set<std::string> assigned_;
  std::map<Kind, std::size_t> numbers_;  // the last number used for a name
  std::map<Kind, std::set<std::pair<std::size_t, std::string>>> free_;  // size and name
  Layout layout_;
};

}  // namespace

Layout lay_out(const Backends& running, const std::map<std::string, AppPort>& owners,
               const std::map<AppPort, Need>& needs) {
  return Planner{running, owners, needs}.plan();
}

}  // namespace muster::edge
