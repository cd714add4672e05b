#pragma once

// What this node reaches: the other nodes by TCP, a VIP and its name. `muster connectivity` has
// every node try it at the same time, and asks which of them hear each other by UDP.

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include <boost/asio/any_io_executor.hpp>

#include "base/endpoint.hpp"
#include "base/time.hpp"

namespace muster::daemon {

struct ToReach {
  std::vector<Endpoint> nodes = {};  // where their gossip listens
  std::string name = {};             // of a VIP, as DNS has it; empty: none is tried
  std::optional<Endpoint> vip = {};  // what it should lead to
};

/// Takes what failed: a line for each, `tcp ADDRESS:PORT why`, `vip why`, `name why`, `udp ADDRESS
/// why`.
using Reached = std::function<void(std::string failed)>;

/// Connects to all at once, and closes again; looks the name up as this machine's programs do.
/// Control thread; it ends after some seconds at most, also if the daemon does.
void try_to_reach(const boost::asio::any_io_executor& control, ToReach what, Reached done);

/// Has something tried when somebody asks, and says the same to all that ask within kFresh: whoever
/// asks again and again makes no node connect more often. Control thread only.
class ReachTester : public std::enable_shared_from_this<ReachTester> {
 public:
  static constexpr Duration kFresh{5'000};
  void run(const std::function<void(Reached)>& attempt, Reached done);

 private:
  bool trying_ = false;
  std::optional<TimePoint> tried_;
  std::string found_;
  std::vector<Reached> waiting_;
};

}  // namespace muster::daemon
