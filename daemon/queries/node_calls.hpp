#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include <boost/asio/thread_pool.hpp>

#include "base/time.hpp"
#include "cluster/core/stored_task.hpp"
#include "daemon/http/api.hpp"
#include "daemon/queries/calls.hpp"
#include "edge/core/routes.hpp"
#include "lb/io/calls/call_reader.hpp"

namespace muster::daemon {

/// Who calls whom on this node. Reads while somebody asks, for less than 1 % of a processor however
/// many connections there are; without a question it does nothing.
class NodeCalls {
 public:
  static constexpr std::string_view kTopic = "calls";  // of Questions

  NodeCalls() = default;
  ~NodeCalls();
  NodeCalls(const NodeCalls&) = delete;
  NodeCalls& operator=(const NodeCalls&) = delete;

  /// Control thread. `reply` gets node_text() on another one, after some 0.1 s at most.
  void answer(const ApiSources& from, std::function<void(std::optional<std::string>)> reply);
  /// Any thread. What the last answer was worked out with; null before the first, and after a while
  /// without questions.
  std::shared_ptr<const CallNames> names() const;
  /// Control thread, now and then: lets go of what was read if nobody asks any more.
  void look_whether_asked();

 private:
  struct EdgeApp {
    std::string way;  // `www.example.org`
    std::string app;
  };
  using Tasks = std::vector<cluster::StoredTask::Ptr>;
  struct Question;

  static std::map<edge::AppPort, EdgeApp> edge_apps(const ApiSources& from);
  static Question question(const ApiSources& from);
  void read(const Question& question);
  void forget();
  std::shared_ptr<const CallNames> names_of(const Question& question);

  TimePoint asked_at_{};  // the control thread's; 0: nothing is kept
  std::atomic<TimePoint> due_{TimePoint{}};
  mutable std::mutex mutex_;  // of names_
  std::shared_ptr<const CallNames> names_;

  // The worker's, which is there from the first question on.
  lb::CallReader reader_;
  std::string text_;
  Tasks tasks_;  // that names_ has
  lb::AddressBook::Allocations named_;
  std::vector<IpAddress> node_;
  std::unique_ptr<boost::asio::thread_pool> worker_;
};

}  // namespace muster::daemon
