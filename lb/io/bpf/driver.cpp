#include "lb/io/bpf/driver.hpp"

#include <algorithm>
#include <map>
#include <mutex>
#include <optional>
#include <tuple>
#include <utility>
#include <vector>

#include "lb/io/bpf/kernel.hpp"
#include "lb/io/bpf/pins.hpp"
#include "lb/io/bpf/table.hpp"
#include "lb/io/nft/driver.hpp"

namespace muster::lb {
namespace {

/// Repaired after one read, which the control thread waits for: some 10 ms. The rest is nftables'
/// until the next one.
constexpr std::size_t kMaxRepairs = 4000;
/// At start nobody waits yet.
constexpr std::size_t kAll = static_cast<std::size_t>(-1);

struct Own final : KernelState::Own {
  bpf::Content content;
};

void collect(const Command& command, bpf::Writes& writes, std::vector<Vip>& touched) {
  if (const auto* put = std::get_if<PutSlot>(&command)) {
    writes.puts.push_back({put->vip, put->index, put->backend});
  } else if (const auto* replaced = std::get_if<ReplaceSlot>(&command)) {
    writes.puts.push_back({replaced->vip, replaced->index, replaced->backend});
  } else if (const auto* dropped = std::get_if<DropSlot>(&command)) {
    writes.drops.emplace_back(dropped->vip, dropped->index);
  }
  std::visit(
      [&](const auto& one) {
        if constexpr (requires { one.vip; }) {
          if (touched.empty() || touched.back() != one.vip) touched.push_back(one.vip);
        }
      },
      command);
}

class BpfDriver final : public Driver {
 public:
  explicit BpfDriver(std::string table) : table_{std::move(table)}, nft_{make_nft_driver(table_)} {}

  Result<Capabilities> open(const DriverConfig& config) override {
    table_ = config.table;
    config_ = config;
    auto opened = nft_->open(config);
    if (!opened) return opened;
    if (config.check_only) {
      if (const auto able = bpf::probe(config.bpf_cgroup, detail_); !able) return able.error();
    } else {
      auto maps = bpf::attach(config.table, config.bpf_cgroup, detail_);
      if (!maps) return maps.error();
      maps_.emplace(std::move(*maps));
    }
    opened->driver = "bpf";
    return opened;
  }

  PolicyChoice choose_policy(Policy requested, bool is_split) const override {
    return requested == Policy::least_connections ? Driver::choose_policy(requested, is_split)
                                                  : nft_->choose_policy(requested, is_split);
  }

  Result<KernelState> read() override {
    auto state = nft_->read();
    if (!state || !maps_) return state;
    auto content = bpf::read(*maps_);
    if (!content) return content.error();
    for (const auto& [vip, counts] : content->connections) {
      const auto sums = state->connections.find(vip);
      if (sums == state->connections.end()) continue;
      const FoundSlots& in_nft = state->vips.at(vip).slots;
      const FoundSlots& in_maps = content->slots.at(vip);
      for (std::size_t i = 0; i < counts.size() && i < sums->second.size(); ++i) {
        // The slot may have been given to another backend between the two reads.
        if (in_nft[i] == in_maps[i]) sums->second[i] += counts[i];
      }
    }
    auto own = std::make_shared<Own>();
    own->content = std::move(*content);
    state->own = std::move(own);
    return state;
  }

  /// Who dials from the cgroup is counted in the maps, and everybody else by nftables.
  Result<std::vector<SlotCount>> read_counts() override {
    auto counts = nft_->read_counts();
    if (!counts || !maps_ || !bpf::has_balanced_apps(*maps_, config_)) return counts;
    const auto content = bpf::read(*maps_);
    if (!content) return content.error();
    std::map<std::tuple<Vip, std::uint32_t, Endpoint>, std::uint64_t> sums;
    for (const SlotCount& one : *counts) sums[{one.vip, one.index, one.backend}] = one.connections;
    for (const auto& [vip, by_slot] : content->connections) {
      const FoundSlots& slots = content->slots.at(vip);
      for (std::uint32_t i = 0; i < by_slot.size(); ++i) {
        const bool known = slots[i] && *slots[i] != vip.endpoint;  // as bpf::read() says it
        if (known && by_slot[i] > 0) sums[{vip, i, *slots[i]}] += by_slot[i];
      }
    }
    counts->clear();
    for (const auto& [slot, sum] : sums) {
      const auto& [vip, index, backend] = slot;
      counts->push_back({vip, index, backend, sum});
    }
    return counts;
  }

  bool may_have_connected_since(TimePoint time) override {
    return nft_->may_have_connected_since(time);
  }

  std::vector<SlotCount> take_removed_counts() override {
    const std::scoped_lock lock{removed_mutex_};
    for (const SlotCount& slot : nft_->take_removed_counts()) removed_.add(slot);
    return removed_.take();
  }

  void adopt(const KernelState& state) override {
    nft_->adopt(state);
    record_ = state.vips;
    // Without nftables' table there is nothing to compare with: what is in the maps goes on.
    const auto own = std::dynamic_pointer_cast<Own>(state.own);
    if (!own || state.schema != KernelState::Schema::current) return;
    const auto writes = bpf::difference(record_, own->content, adopted_ ? kMaxRepairs : kAll);
    bpf::write(*maps_, writes);
    adopted_ = true;
  }

  Result<void> apply(const Transaction& transaction) override {
    const std::scoped_lock lock{removed_mutex_};
    auto done = nft_->apply(transaction);
    if (!done) return done;
    if (transaction.reset) record_.clear();
    bpf::Writes writes;
    lb::apply(transaction.commands, record_);
    std::vector<Vip> touched;
    for (const Command& command : transaction.commands) collect(command, writes, touched);
    std::sort(touched.begin(), touched.end());
    touched.erase(std::unique(touched.begin(), touched.end()), touched.end());
    // Each that was touched is written anew, and with it cleared of suspicion.
    for (const Vip& vip : touched) {
      const auto applied = record_.find(vip);
      if (applied != record_.end() && bpf::can_balance(applied->second)) {
        writes.balance.emplace_back(vip, applied->second.selector->size);
      } else {
        writes.leave.push_back(vip);
      }
    }
    bpf::save_final_counts(*maps_, transaction.commands, removed_);
    bpf::write(*maps_, writes);
    if (transaction.reset) sweep();
    return done;
  }

  Result<std::size_t> publish_routes(const RouteSources& sources) override {
    return nft_->publish_routes(sources);
  }
  bool routes_outdated() const override { return nft_->routes_outdated(); }
  RouteSources find_sources() override { return nft_->find_sources(); }

  Result<std::size_t> flush_udp(const StaleJudge& judge) override { return nft_->flush_udp(judge); }

  Result<std::size_t> flush_untranslated_tcp(const std::vector<Vip>& vips) override {
    return nft_->flush_untranslated_tcp(vips);
  }

  Result<std::size_t> forget_clients(const StaleJudge& judge) override {
    return nft_->forget_clients(judge);
  }
  int unanswered_fd() const noexcept override { return nft_->unanswered_fd(); }
  std::vector<Unanswered> take_unanswered() override { return nft_->take_unanswered(); }
  int monitor_fd() const noexcept override { return nft_->monitor_fd(); }
  ForeignChanges drain_monitor() override { return nft_->drain_monitor(); }

  Result<std::size_t> present() override {
    const auto tables = nft_->present();
    if (!tables) return tables;
    return *tables + (bpf::pinned(table_) ? 1U : 0U);
  }

  Result<std::vector<std::string>> cleanup() override {
    auto removed = bpf::unpin(table_);
    if (!removed) return removed;
    maps_.reset();
    auto tables = nft_->cleanup();
    if (!tables) return tables;
    removed->insert(removed->end(), tables->begin(), tables->end());
    return removed;
  }

  std::string detail() const override { return detail_.empty() ? nft_->detail() : detail_; }

 private:
  /// After a table was made anew with contents: what else is in the maps goes. One that was made
  /// empty is still to be filled, and till then the maps serve.
  void sweep() {
    if (record_.empty()) return;
    const auto content = bpf::read(*maps_);
    if (content) bpf::write(*maps_, bpf::difference(record_, *content, kAll));
  }

  std::string table_;
  DriverConfig config_;
  std::unique_ptr<Driver> nft_;
  std::optional<bpf::Maps> maps_;
  AppliedTable record_;  // of nftables
  /// Held during apply(), so that a slot's final values in nftables and the maps are taken
  /// together.
  std::mutex removed_mutex_;
  RemovedSlots removed_;
  bool adopted_ = false;
  std::string detail_;
};

}  // namespace

std::unique_ptr<Driver> make_bpf_driver(const std::string& table) {
  return std::make_unique<BpfDriver>(table);
}

bool is_bpf_driver_built() {
  return true;
}

Result<std::vector<std::string>> retire_bpf(const std::string& table) {
  // Otherwise, a client that reconnects immediately could get a backend from the old programs.
  bpf::detach_programs(table);
  return bpf::unpin(table);
}

}  // namespace muster::lb
