#include "lb/core/trials.hpp"

#include <algorithm>

namespace muster::lb {
namespace {

/// Before any clock: the caller takes it at once, and needs no alarm for it.
constexpr TimePoint kAtOnce = TimePoint::min();

}  // namespace

void Trials::set_due(const Vip& vip, Backends::value_type& backend, std::optional<TimePoint> due) {
  Known& known = backend.second;
  if (known.due) {
    due_.erase({*known.due, vip, backend.first});
  } else {
    --under_way_;
  }
  known.due = due;
  if (due) {
    due_.emplace(*due, vip, backend.first);
  } else {
    ++under_way_;
  }
}

/// The caller erases it.
void Trials::forget(const Vip& vip, Backends::value_type& backend) {
  set_due(vip, backend, kAtOnce);
  due_.erase({kAtOnce, vip, backend.first});
  if (backend.second.out) --out_;
  --known_;
}

Trials::Known* Trials::find(const Vip& vip, const Endpoint& backend) {
  const auto known = vips_.find(vip);
  if (known == vips_.end()) return nullptr;
  const auto one = known->second.find(backend);
  return one == known->second.end() ? nullptr : &one->second;
}

bool Trials::want(const Vip& vip, const Endpoint& backend) {
  if (known_ >= kMaxKnown || find(vip, backend) != nullptr) return false;
  vips_[vip].emplace(backend, Known{.out = {}, .due = kAtOnce});
  due_.emplace(kAtOnce, vip, backend);
  ++known_;
  return true;
}

void Trials::expedite(const Vip& vip, const Endpoint& backend) {
  if (want(vip, backend)) return;
  const Known* const known = find(vip, backend);
  if (known != nullptr && known->due) set_due(vip, *vips_.at(vip).find(backend), kAtOnce);
}

bool Trials::hold(const Vip& vip, const Endpoint& backend, TimePoint since) {
  want(vip, backend);
  Known* const known = find(vip, backend);
  if (known == nullptr) return false;
  if (known->out) return true;
  known->out = {.since = since, .refuses = false};
  ++out_;
  return true;
}

std::vector<std::pair<Vip, Endpoint>> Trials::take(TimePoint now) {
  std::vector<std::pair<Vip, Endpoint>> taken;
  while (!due_.empty() && std::get<TimePoint>(*due_.begin()) <= now && under_way_ < kMaxUnderWay) {
    const auto [due, vip, endpoint] = *due_.begin();
    set_due(vip, *vips_.at(vip).find(endpoint), std::nullopt);
    taken.emplace_back(vip, endpoint);
  }
  return taken;
}

std::optional<TimePoint> Trials::next() const {
  for (const auto& [due, vip, endpoint] : due_) {
    if (due != kAtOnce) return due;
  }
  return std::nullopt;
}

Trials::Outcome Trials::tried(const Vip& vip, const Endpoint& backend, Answer answer,
                              TimePoint now) {
  const auto known = vips_.find(vip);
  if (known == vips_.end()) return Outcome::no_news;
  const auto one = known->second.find(backend);
  if (one == known->second.end() || one->second.due) return Outcome::no_news;
  std::optional<Out>& out = one->second.out;
  const bool given_up =
      answer == Answer::none && out && !out->refuses && now - out->since >= kLongestSilence;
  const bool was_out = out.has_value();
  if (answer == Answer::yes || given_up || (!was_out && answer != Answer::refused)) {
    forget(vip, *one);
    known->second.erase(one);
    // What brought one back may have brought the others back.
    for (auto& other : known->second) {
      if (was_out && other.second.due) set_due(vip, other, kAtOnce);
    }
    if (known->second.empty()) vips_.erase(known);
    return was_out ? Outcome::is_back : Outcome::no_news;
  }
  const bool news = answer == Answer::refused && !(out && out->refuses);
  if (!was_out) {
    out = {.since = now, .refuses = true};
    ++out_;
  }
  out->refuses = out->refuses || news;
  const auto pause = std::chrono::duration_cast<Duration>((now - out->since) / kPauses);
  set_due(vip, *one, now + std::clamp(pause, kFirstPause, kLongestPause));
  return news ? Outcome::refuses : Outcome::no_news;
}

void Trials::retain(const Vip& vip, std::span<const Endpoint> backends) {
  const auto known = vips_.find(vip);
  if (known == vips_.end()) return;
  for (auto one = known->second.begin(); one != known->second.end();) {
    if (std::binary_search(backends.begin(), backends.end(), one->first)) {
      ++one;
      continue;
    }
    forget(vip, *one);
    one = known->second.erase(one);
  }
  if (known->second.empty()) vips_.erase(known);
}

std::map<Endpoint, Trials::Out> Trials::out(const Vip& vip) const {
  std::map<Endpoint, Out> found;
  const auto known = vips_.find(vip);
  if (known == vips_.end()) return found;
  for (const auto& [endpoint, one] : known->second) {
    if (one.out) found.emplace(endpoint, *one.out);
  }
  return found;
}

}  // namespace muster::lb
