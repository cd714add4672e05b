// Marathon's unreachable strategy: it replaces the tasks of an unreachable agent, and kills the
// surplus instances when that agent returns.

#include <cstdint>

#include "base/io/token.hpp"
#include "dev/cluster/launcher.hpp"

namespace muster::dev {

void Launcher::agent_unreachable(unsigned node) {
  if (!outages_.try_emplace(node, ++outage_count_).second) return;
  for (Running& running : apps_) {
    for (Slot& slot : running.slots) {
      if (!slot.task || slot.task->at.node != node) continue;
      context_.marathon.update(slot.task->id,
                               {.state = MesosState::unreachable, .time = wall_now()});
      if (!running.app.replaces_unreachable) continue;
      tasks_.spawn(replace_unreachable(running, slot, slot.task->id, outage_count_));
    }
  }
}

boost::asio::awaitable<void> Launcher::replace_unreachable(Running& running, Slot& slot,
                                                           std::string task_id,
                                                           std::uint64_t outage) {
  const auto still_unreachable = [&] {
    if (!slot.task || slot.task->id != task_id) return false;
    const auto current = outages_.find(slot.task->at.node);
    return current != outages_.end() && current->second == outage;
  };
  const TimePoint since = Clock::now();
  boost::asio::steady_timer timer{context_.executor};
  timer.expires_at(since + in_clock(running.app.inactive_after_seconds));
  co_await timer.async_wait(boost::asio::use_awaitable);
  if (!still_unreachable() || !slot.wanted) co_return;
  context_.report(label(slot) + " is unreachable; starting a replacement");
  slot.replaced = true;
  slot.wanted = false;
  slot.note = "unreachable, replaced";
  ensure_slots(running);

  timer.expires_at(since + in_clock(running.app.expunge_after_seconds));
  co_await timer.async_wait(boost::asio::use_awaitable);
  if (!still_unreachable()) co_return;
  slot.expunged = true;
  context_.marathon.expunge(task_id, wall_now());
  context_.publish();
}

void Launcher::agent_returned(unsigned node) {
  if (outages_.erase(node) == 0) return;
  for (Running& running : apps_) {
    for (Slot& slot : running.slots) {
      if (!slot.task || slot.task->at.node != node) continue;
      context_.marathon.update(slot.task->id, {.state = slot.task->state, .time = wall_now()});
      if (!slot.replaced) continue;
      slot.note.clear();
      // Marathon kills a task that it has expunged. Otherwise killSelection picks the instance to
      // kill: a restored slot precedes its replacement, which ensure_slots() then finds surplus.
      if (slot.expunged || running.app.kills_oldest_first) {
        slot.kill = true;
        slot.wake.cancel();
      } else {
        slot.replaced = false;
      }
    }
    ensure_slots(running);
  }
}

}  // namespace muster::dev
