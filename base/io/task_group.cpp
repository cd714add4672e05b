#include "base/io/task_group.hpp"

#include <utility>

#include "base/io/exceptions.hpp"

namespace muster {

void TaskGroup::spawn(boost::asio::awaitable<void> child) {
  start(std::move(child), nullptr);
}

void TaskGroup::spawn_isolated(boost::asio::awaitable<void> child, const char* description) {
  start(std::move(child), description);
}

void TaskGroup::start(boost::asio::awaitable<void> child, const char* isolated_description) {
  const auto self = children_.emplace(children_.end());
  const auto finish = [this, self, isolated_description](const std::exception_ptr& failure) {
    children_.erase(self);
    if (isolated_description != nullptr) {
      log_isolated(isolated_description, failure);
    } else if (is_unexpected(failure)) {
      abort_with(failure);
    }
    if (children_.empty()) all_done_.cancel();
  };
  boost::asio::co_spawn(executor_, std::move(child),
                        boost::asio::bind_cancellation_slot(self->slot(), finish));
}

}  // namespace muster
