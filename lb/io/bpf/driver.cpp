#include "lb/io/bpf/driver.hpp"

#include <algorithm>
#include <map>
#include <mutex>
#include <optional>
#include <tuple>
#include <utility>
#include <vector>

#include "lb/core/driver_limits.hpp"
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

/// Everything that both the writer and the reader use, in addition to the nft driver's state.
struct BpfSharedState {
  DriverConfig config;
  std::optional<bpf::Maps> maps;  // unset with `check_only`
  /// Held during apply(), so that a slot's final values in nftables and the maps are taken
  /// together.
  std::mutex removed_mutex;
  RemovedSlots removed;
};

class BpfReader final : public DriverReader {
 public:
  BpfReader(std::shared_ptr<BpfSharedState> shared, std::unique_ptr<DriverReader> nft)
      : shared_{std::move(shared)}, nft_{std::move(nft)} {}

  Result<KernelState> read() override {
    auto state = nft_->read();
    if (!state || !shared_->maps) return state;
    auto content = bpf::read(*shared_->maps);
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
    if (!counts || !shared_->maps || !bpf::has_balanced_apps(*shared_->maps, shared_->config))
      return counts;
    const auto content = bpf::read(*shared_->maps);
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
    const std::scoped_lock lock{shared_->removed_mutex};
    for (const SlotCount& slot : nft_->take_removed_counts()) shared_->removed.add(slot);
    return shared_->removed.take();
  }

  Result<ConnectionSamples> sample_connections() override { return ConnectionSamples{}; }
  Result<std::size_t> flush_udp(const StaleJudge& judge) override { return nft_->flush_udp(judge); }
  Result<std::size_t> flush_untranslated_tcp(const std::vector<Vip>& vips) override {
    return nft_->flush_untranslated_tcp(vips);
  }
  Result<std::size_t> forget_clients(const StaleJudge& judge) override {
    return nft_->forget_clients(judge);
  }
  std::optional<Result<ForwardOutcome>> keep_own_forward(const forward::Acceptance&) override {
    return std::nullopt;
  }

 private:
  std::shared_ptr<BpfSharedState> shared_;
  std::unique_ptr<DriverReader> nft_;
};

class BpfWriter final : public Driver {
 public:
  BpfWriter(std::shared_ptr<BpfSharedState> shared, std::unique_ptr<Driver> nft)
      : shared_{std::move(shared)}, nft_{std::move(nft)} {}

  PolicyChoice choose_policy(Policy requested, bool is_split) const override {
    if (requested != Policy::least_connections) return nft_->choose_policy(requested, is_split);
    return {Policy::random, kBpfLimits.least_connections};
  }
  bool needs_samples() const override { return false; }
  std::optional<OpenCounts> read_open_connections(const Vip&) override { return std::nullopt; }
  bool untouched() override { return false; }  // the kernel reports no change to a map

  void adopt(const KernelState& state) override {
    nft_->adopt(state);
    record_ = state.vips;
    // Without nftables' table there is nothing to compare with: what is in the maps goes on.
    const auto own = std::dynamic_pointer_cast<Own>(state.own);
    if (!own || state.schema != KernelState::Schema::current) return;
    const auto writes = bpf::difference(record_, own->content, adopted_ ? kMaxRepairs : kAll);
    bpf::write(*shared_->maps, writes);
    adopted_ = true;
  }

  Result<void> apply(const Transaction& transaction) override {
    const std::scoped_lock lock{shared_->removed_mutex};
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
    bpf::save_final_counts(*shared_->maps, transaction.commands, shared_->removed);
    bpf::write(*shared_->maps, writes);
    if (transaction.reset) sweep();
    return done;
  }

  Result<std::size_t> publish_routes(const RouteSources& sources) override {
    return nft_->publish_routes(sources);
  }
  bool routes_outdated() const override { return nft_->routes_outdated(); }
  RouteSources find_sources(const RouteSources& before) override {
    return nft_->find_sources(before);
  }
  int monitor_fd() const noexcept override { return nft_->monitor_fd(); }
  ForeignChanges drain_monitor() override { return nft_->drain_monitor(); }
  std::string detail() const override { return nft_->detail(); }

 private:
  /// After a table was made anew with contents: what else is in the maps goes. One that was made
  /// empty is still to be filled, and till then the maps serve.
  void sweep() {
    if (record_.empty()) return;
    const auto content = bpf::read(*shared_->maps);
    if (content) bpf::write(*shared_->maps, bpf::difference(record_, *content, kAll));
  }

  std::shared_ptr<BpfSharedState> shared_;
  std::unique_ptr<Driver> nft_;
  AppliedTable record_;  // of nftables
  bool adopted_ = false;
};

}  // namespace

OpenResult open_bpf_driver(const DriverConfig& config) {
  auto opened = open_nft_driver(config);
  if (!opened) return opened;
  const auto shared = std::make_shared<BpfSharedState>();
  shared->config = config;
  std::string detail;
  if (config.check_only) {
    const auto able = bpf::probe(config.bpf_cgroup, detail);
    if (!able) return OpenError{able.error(), detail};
  } else {
    auto maps = bpf::attach(config.table, config.bpf_cgroup, detail);
    if (!maps) return OpenError{maps.error(), detail};
    shared->maps.emplace(std::move(*maps));
  }
  opened->capabilities.driver = kBpfLimits.driver;
  opened->driver = std::make_unique<BpfWriter>(shared, std::move(opened->driver));
  opened->reader = std::make_unique<BpfReader>(shared, std::move(opened->reader));
  return opened;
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
