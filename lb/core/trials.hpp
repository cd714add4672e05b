#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <tuple>
#include <utility>
#include <vector>

#include "base/endpoint.hpp"
#include "base/time.hpp"

namespace muster::lb {

/// What came of a connection of our own to a backend.
enum class Answer : std::uint8_t {
  yes,          // it listens; or it could not be tried, and is believed
  refused,      // its machine says that nobody listens
  unreachable,  // the network says that it is not there
  none,         // nothing came back: it is dead, or a firewall drops our own connections
};

/// Backends to which we connect ourselves, because clients' connections failed, and those that get
/// no client before they have answered us. Deterministic; times are passed in.
///
/// The longer a backend has been out, the longer are the pauses between two trials: an eighth of
/// that time.
class Trials {
 public:
  static constexpr Duration kFirstPause{200};
  static constexpr Duration kLongestPause{30'000};
  static constexpr int kPauses = 8;
  /// A backend that has been silent for so long gets clients again: perhaps only our own
  /// connections are dropped.
  static constexpr Duration kLongestSilence{600'000};
  /// Of more backends than these at a time, failures say nothing.
  static constexpr std::size_t kMaxKnown = 2000;
  static constexpr std::size_t kMaxUnderWay = 128;

  /// `backend` is to be tried at once. False: it is known already, or there is no room.
  bool want(const Vip& vip, const Endpoint& backend);
  /// Like want(), but also ends the pause of a backend that is already known.
  void expedite(const Vip& vip, const Endpoint& backend);
  /// `backend` leaves connections unanswered, and has been out `since`: it stays so until it
  /// answers. False: there is no room.
  bool hold(const Vip& vip, const Endpoint& backend, TimePoint since);

  /// The backends to try now; the outcome of each is to be told to tried(). Those that found no
  /// room follow after that.
  std::vector<std::pair<Vip, Endpoint>> take(TimePoint now);
  /// When a pause is over; none: nobody pauses.
  std::optional<TimePoint> next() const;

  enum class Outcome : std::uint8_t { no_news, refuses, is_back };
  Outcome tried(const Vip& vip, const Endpoint& backend, Answer answer, TimePoint now);

  /// `backends` (sorted) are those that `vip` has now.
  void retain(const Vip& vip, std::span<const Endpoint> backends);
  bool knows(const Vip& vip) const { return vips_.contains(vip); }

  struct Out {
    TimePoint since;
    bool refuses = false;  // else it is silent
  };
  /// The backends of `vip` that are out.
  std::map<Endpoint, Out> out(const Vip& vip) const;
  std::size_t out() const noexcept { return out_; }

 private:
  struct Known {
    std::optional<Out> out;
    std::optional<TimePoint> due;  // none: it is being tried
  };
  using Backends = std::map<Endpoint, Known>;

  Known* find(const Vip& vip, const Endpoint& backend);
  void set_due(const Vip& vip, Backends::value_type& backend, std::optional<TimePoint> due);
  void forget(const Vip& vip, Backends::value_type& backend);

  std::map<Vip, Backends> vips_;  // never an empty inner map
  std::set<std::tuple<TimePoint, Vip, Endpoint>> due_;
  std::size_t known_ = 0;
  std::size_t under_way_ = 0;
  std::size_t out_ = 0;
};

}  // namespace muster::lb
