#include "dns/core/upstream_health.hpp"

#include <algorithm>
#include <functional>

#include "dns/core/upstream_query.hpp"

namespace muster::dns {
namespace {

constexpr Duration kMaxDown{30'000};
constexpr Duration kDecayTime{60'000};
constexpr unsigned kMaxFailures = 16;
/// Probes renew the state. A TLS upstream receives none, and then gets its full timeout again.
constexpr Duration kSilenceExpiry{30'000};
/// Outlasts the pauses between the queries of a quiet host.
constexpr Duration kSlownessExpiry{300'000};
/// Exceeds the round-trip time to a distant server, so that its next response is measured.
constexpr Duration kLateResponseTime{500};
/// The number of consecutive failures that justifies a probe.
constexpr unsigned kRepeatedFailures = 3;
/// More names than one client tries for a broken domain.
constexpr std::size_t kManyNames = 10;
/// Copying every resolved query would slow down forwarding.
constexpr Duration kResolvedQueryInterval{60'000};

}  // namespace

Duration UpstreamHealth::expected(TimePoint now) const noexcept {
  return measured_ == TimePoint{} ? rtt_ : rtt_ / (1 + (now - measured_) / kDecayTime);
}

void UpstreamHealth::record_rtt(TimePoint now, TimePoint sent) noexcept {
  rtt_ = (rtt_ * 7 + std::chrono::duration_cast<Duration>(now - sent)) / 8;
  measured_ = now;
}

void UpstreamHealth::record_response_time(Duration time) noexcept {
  response_time_ = (response_time_.value_or(time) * 7 + time) / 8;
}

bool UpstreamHealth::fails_repeatedly() const noexcept {
  return unsuccessful_ >= kRepeatedFailures;
}

bool UpstreamHealth::fails_many_names() const noexcept {
  return failed_names_.count() >= kManyNames;
}

void UpstreamHealth::record_response(TimePoint now) noexcept {
  failures_ = 0;
  down_until_ = {};
  silent_until_ = {};
  last_response_ = now;
}

void UpstreamHealth::record_late_response(TimePoint now) noexcept {
  if (is_silent(now)) {
    record_slowness(now);
    response_estimate_ = kLateResponseTime;
  }
  record_response(now);
}

void UpstreamHealth::record_slowness(TimePoint now) noexcept {
  slow_until_ = now + kSlownessExpiry;
}

void UpstreamHealth::record_success() noexcept {
  unsuccessful_ = 0;
  failed_names_.reset();
  last_error_code_.reset();
}

void UpstreamHealth::record_resolved_query(TimePoint now, std::span<const std::byte> query) {
  if (now < resolved_query_expiry_) return;
  resolved_query_expiry_ = now + kResolvedQueryInterval;
  resolved_query_.assign(query.begin(), query.end());
  remove_opt(resolved_query_);
}

void UpstreamHealth::record_error(std::uint16_t code, std::string_view name) noexcept {
  unsuccessful_ = std::min(unsuccessful_ + 1, kRepeatedFailures);
  failed_names_[std::hash<std::string_view>{}(name) % failed_names_.size()] = true;
  last_error_code_ = code;
}

void UpstreamHealth::record_silence(TimePoint now) noexcept {
  silent_until_ = now + kSilenceExpiry;
}

void UpstreamHealth::record_failure(TimePoint now) noexcept {
  unsuccessful_ = std::min(unsuccessful_ + 1, kRepeatedFailures);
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
