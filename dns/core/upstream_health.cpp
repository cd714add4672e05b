#include "dns/core/upstream_health.hpp"

#include <algorithm>

namespace muster::dns {
namespace {

constexpr Duration kMaxDown{30'000};
constexpr Duration kDecayTime{60'000};
constexpr unsigned kMaxFailures = 16;

}  // namespace

Duration UpstreamHealth::expected(TimePoint now) const noexcept {
  return measured_ == TimePoint{} ? rtt_ : rtt_ / (1 + (now - measured_) / kDecayTime);
}

void UpstreamHealth::record_rtt(TimePoint now, TimePoint sent) noexcept {
  rtt_ = (rtt_ * 7 + std::chrono::duration_cast<Duration>(now - sent)) / 8;
  measured_ = now;
}

void UpstreamHealth::record_reply() noexcept {
  failures_ = 0;
  down_until_ = {};
}

void UpstreamHealth::record_failure(TimePoint now) noexcept {
  failures_ = std::min(failures_ + 1, kMaxFailures);
  // Tolerate one lost packet. From the second failure on, prefer other upstreams for a while.
  if (failures_ < 2) return;
  down_until_ = now + std::min(kMaxDown, Duration{500} * (1U << (failures_ - 2)));
}

bool UpstreamHealth::should_check(TimePoint now) noexcept {
  if (now < suspect_again_) return false;
  suspect_again_ = now + kSuspectAgain;
  return true;
}

UpstreamHealth::Edns UpstreamHealth::edns(TimePoint now) const noexcept {
  const bool expired = edns_ != Edns::good && now >= edns_until_;
  return expired ? Edns::unknown : edns_;
}

void UpstreamHealth::record_edns_failure(TimePoint now, bool refused) noexcept {
  // A slow name looks like a server that drops OPT, and a refusal may come from a server further
  // upstream. If this upstream has supported EDNS before, one incident only resets the state.
  if (edns_ == Edns::good) {
    edns_ = Edns::unknown;
    edns_until_ = {};
    return;
  }
  if (edns(now) != Edns::unknown && !refused) return;  // let the current state expire
  edns_ = refused ? Edns::none : Edns::doubtful;
  edns_until_ = now + kKeepEdns;
}

}  // namespace muster::dns
