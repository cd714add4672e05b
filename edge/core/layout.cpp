#include "edge/core/layout.hpp"

#include <algorithm>
#include <optional>
#include <vector>

#include "edge/core/slots.hpp"

namespace muster::edge {
namespace {

constexpr std::size_t kFew = 4;  // a part of the spare ones that there should be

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
    for (const auto& [port, backend] : layout_.now) taken_.insert(backend);
  }

  Layout plan() {
    for (const auto& [port, need] : needs_) {
      const auto had = layout_.now.find(port);
      if (had != layout_.now.end() && fits(had->second, need.definition)) {
        layout_.next[port] = had->second;
      }
    }
    for (const auto& [port, need] : needs_) {
      if (!layout_.next.contains(port)) find_place(port, need);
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

  /// Of the free ones of a kind the smallest that has room, or else the largest.
  std::optional<std::string> free_backend(const Kind& kind, std::size_t instances) const {
    const std::string* best = nullptr;
    const std::size_t needed = slots_for(instances, 0);
    const auto worth = [&](std::size_t size) {
      return size >= needed ? std::pair{1, -static_cast<long>(size)}
                            : std::pair{0, static_cast<long>(size)};
    };
    for (const auto& [name, slots] : running_) {
      const auto ordinary = ordinary_name(name);
      if (!ordinary || ordinary->kind != kind || taken_.contains(name) || !is_free(slots)) continue;
      if (best == nullptr || worth(slots.size()) > worth(size_of(*best))) best = &name;
    }
    return best == nullptr ? std::nullopt : std::optional{*best};
  }

  void find_place(const AppPort& port, const Need& need) {
    std::optional<std::string> found;
    if (need.definition.kind) {
      found = free_backend(*need.definition.kind, need.instances);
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
    taken_.insert(layout_.next[port]);
  }

  std::string new_name(const Kind& kind) {
    for (std::size_t& number = numbers_[kind];;) {
      std::string name = backend_name(kind, ++number);
      if (!running_.contains(name) && !taken_.contains(name)) return name;
    }
  }

  /// Those that run stay in the files, unless they are far too many.
  void keep_spares(const Spares& spares) {
    std::size_t there = 0;
    for (const auto& [name, slots] : running_) {
      const auto ordinary = ordinary_name(name);
      if (!ordinary || ordinary->kind != spares.kind || layout_.sizes.contains(name)) continue;
      if (!taken_.contains(name)) ++there;
      if (there <= 2 * spares.backends) layout_.sizes[name] = slots_for(0, slots.size());
    }
    if (!running_.empty() && there < spares.backends / kFew) layout_.short_of_spares = true;
    for (; there < spares.backends; ++there) {
      const std::string name = new_name(spares.kind);
      taken_.insert(name);
      layout_.sizes[name] = kSpareSlots;
    }
  }

  const Backends& running_;
  const std::map<AppPort, Need>& needs_;
  std::set<std::string> taken_;
  std::map<Kind, std::size_t> numbers_;  // as far as names have been tried
  Layout layout_;
};

}  // namespace

Layout lay_out(const Backends& running, const std::map<std::string, AppPort>& owners,
               const std::map<AppPort, Need>& needs) {
  return Planner{running, owners, needs}.plan();
}

}  // namespace muster::edge
