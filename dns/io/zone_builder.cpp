#include "dns/io/zone_builder.hpp"

#include <algorithm>
#include <chrono>
#include <iterator>
#include <utility>

#include <boost/asio/post.hpp>

#include "base/assert.hpp"

namespace muster::dns {
namespace {

// A large change is built in steps, so that what is done shows and stop() need not wait long.
constexpr std::chrono::milliseconds kStagePerStep{50};
constexpr std::chrono::milliseconds kStageUnasked{500};  // before anybody can ask: after a restart
// Showing costs what there is as much as what came, so many slices of a state are shown at once.
constexpr Duration kUnfinished{2000};  // the least between two looks at a first state that comes in
// What is shown is copied by the next changes. At a fixed interval these copies would grow with the
// square of the state, so the interval grows with it.
constexpr std::size_t kNamesPerMillisecond = 200;
constexpr int kRests = 3;                    // the rest takes so many times as long as showing did
constexpr std::size_t kManyNames = 10'000;   // putting them anew takes milliseconds
constexpr std::size_t kChangesPerLook = 16;  // between two looks at the clock
// Deltas that wait for a large one; what comes above joins the last of them.
constexpr std::size_t kMaxQueued = 256;

// A client must never be given the address of a VIP that the kernel no longer serves.
bool withdraws(const ClusterDelta& delta) {
  return std::any_of(delta.vips.begin(), delta.vips.end(),
                     [](const auto& change) { return change.before != nullptr; });
}

bool is_small(const ClusterDelta& delta) {
  return delta.vips.size() <= ZoneBuilder::kInlineVips &&
         Catalog::changes_in(delta) - delta.vips.size() <= ZoneBuilder::kInlineChanges;
}

template <class T>
void append(std::vector<T>& to, std::vector<T> more) {
  std::ranges::move(more, std::back_inserter(to));
}

void append(ClusterDelta& to, ClusterDelta more) {
  to.complete = to.complete || more.complete;
  append(to.tasks, std::move(more.tasks));
  append(to.agents, std::move(more.agents));
  append(to.frameworks, std::move(more.frameworks));
  append(to.masters, std::move(more.masters));
  append(to.vips, std::move(more.vips));
}

}  // namespace

ZoneBuilder::ZoneBuilder(boost::asio::any_io_executor control, boost::asio::any_io_executor builder,
                         CatalogOptions options, prometheus::Registry& registry,
                         std::function<void()> changed, std::function<void()> built)
    : control_{std::move(control)},
      builder_{std::move(builder)},
      catalog_{std::move(options)},
      changed_{std::move(changed)},
      built_{std::move(built)},
      registry_{registry},
      flush_timer_{control_},
      serial_timer_{control_},
      rest_timer_{control_} {
  note_shown();
}

ZoneBuilder::~ZoneBuilder() {
  stop();
}

void ZoneBuilder::apply(const ClusterDelta& delta) {
  // A large first state comes in many small parts, too.
  const auto first = [this] {
    return !snapshot_->complete() && (unshown_ || shown_names_ >= kManyNames);
  };
  if (!building_ && queue_.empty() && !first() && is_small(delta)) {
    catalog_.stage(delta, 0, Catalog::changes_in(delta));
    staged_complete_ = staged_complete_ || delta.complete;
    const TimePoint due = last_shown_ + kBatch;
    const bool now_complete = delta.complete && !snapshot_->complete();
    if (withdraws(delta)) return show_staged();
    if (now_complete || Clock::now() >= due) return flush();
    return flush_at(due);
  }
  if (queue_.size() < kMaxQueued) {
    queue_.push_back(delta);
  } else {
    append(queue_.back(), delta);
  }
  build_next();
  count_queued();
}

void ZoneBuilder::show_kept(std::shared_ptr<const ZoneSnapshot> names) {
  kept_ = true;
  cell_.show(std::move(names));
}

void ZoneBuilder::reap() {
  if (building_) return;  // the cell is the builder's, and its end comes here again
  auto unread = cell_.take_unread();
  if (unread.empty()) return;
  boost::asio::post(builder_, [unread = std::move(unread)]() mutable { unread.clear(); });
}

void ZoneBuilder::begin(std::shared_ptr<ClusterParts> parts) {
  MUSTER_ASSERT(!building_ && queue_.empty());
  building_ = true;
  parts_ = std::move(parts);
  post_step();
}

void ZoneBuilder::when_whole(std::function<void()> done) {
  if (building_) {
    when_whole_ = std::move(done);
    return;
  }
  serving_ = true;
  done();
}

void ZoneBuilder::stop() {
  {
    const std::scoped_lock lock{gate_->mutex};  // until a step that runs has ended
    gate_->closed = true;
  }
  flush_timer_.cancel();
  serial_timer_.cancel();
  rest_timer_.cancel();
}

// Everything that is staged becomes visible, at once if that does not take long.
void ZoneBuilder::flush() {
  if (catalog_.names() >= kManyNames && catalog_.show_grows()) {
    queue_.emplace_back();
    return build_next();
  }
  show_staged();
}

void ZoneBuilder::show_staged() {
  flush_timer_.cancel();
  flushing_ = false;
  show(std::exchange(staged_complete_, false));
  note_shown();
}

void ZoneBuilder::flush_at(TimePoint due) {
  if (std::exchange(flushing_, true)) return;
  flush_timer_.expires_at(due);
  flush_timer_.async_wait([this, gate = gate_](const boost::system::error_code& error) {
    if (error || gate->closed || !flushing_) return;
    flush();
  });
}

// The kernel is about to drop a VIP whose name goes, so that is never put off. Of a first state all
// is staged as it comes.
TimePoint ZoneBuilder::rested_at() const {
  const bool first = !snapshot_->complete();
  if (!serving_ || first || std::any_of(queue_.begin(), queue_.end(), withdraws)) return {};
  return rested_after_show();
}

// Whoever has the catalog.
TimePoint ZoneBuilder::rested_after_show() const {
  const Duration by_size{catalog_.names() / kNamesPerMillisecond};
  const Duration least =
      catalog_.snapshot()->complete() ? Duration{} : std::max(kUnfinished, by_size);
  return last_shown_ + std::max<Duration>(least, kRests * show_took_);
}

void ZoneBuilder::build_next() {
  if (building_ || queue_.empty()) return;
  rest_timer_.cancel();
  if (const TimePoint due = rested_at(); Clock::now() < due) {
    rest_timer_.expires_at(due);
    rest_timer_.async_wait([this, gate = gate_](const boost::system::error_code& error) {
      if (!error && !gate->closed) build_next();
    });
    return;
  }
  building_ = true;
  flush_timer_.cancel();  // the first step shows what is staged
  flushing_ = false;
  job_ = std::move(queue_.front());
  queue_.pop_front();
  for (ClusterDelta& delta : queue_) append(job_, std::move(delta));
  queue_.clear();
  job_size_ = left_ = Catalog::changes_in(job_);
  post_step();
}

void ZoneBuilder::post_step() {
  boost::asio::post(builder_, [this, gate = gate_] {
    const std::scoped_lock lock{gate->mutex};
    if (gate->closed) return;
    const std::size_t left = step();
    boost::asio::post(control_, [this, gate, left] {
      if (!gate->closed) step_done(left);
    });
  });
}

// On the builder, while they are still being read elsewhere. Nobody asks yet.
void ZoneBuilder::stage_parts() {
  while (const auto part = parts_->next()) {
    catalog_.stage(*part, 0, Catalog::changes_in(*part));
    staged_complete_ = staged_complete_ || part->complete;
  }
  parts_.reset();
}

// On the builder: stages of the job for some time, and shows it now and then. Returns what is left.
std::size_t ZoneBuilder::step() {
  if (parts_ != nullptr) stage_parts();
  const TimePoint end = Clock::now() + (serving_ ? kStagePerStep : kStageUnasked);
  std::size_t done = job_size_ - left_;
  while (done < job_size_ && Clock::now() < end) {
    catalog_.stage(job_, done, kChangesPerLook);
    const std::size_t next = std::min(job_size_, done + kChangesPerLook);
    // A job can hold most of a first state, so free its tasks, which come first, as they are
    // staged.
    for (std::size_t i = done; i < std::min(next, job_.tasks.size()); ++i) job_.tasks[i] = {};
    done = next;
  }
  const bool whole = done == job_size_;
  const bool completes = whole && job_.complete;
  const bool urgent = completes || (whole && withdraws(job_));
  if (whole) job_ = {};  // letting go of many tasks takes long, so that it is done here
  const TimePoint staged = Clock::now();
  const bool rested = staged >= rested_after_show();
  const bool first = !catalog_.snapshot()->complete();
  unshown_ = whole && serving_ && first && !rested && !urgent;
  if (unshown_ || (!whole && (!serving_ || !rested))) return job_size_ - done;
  const bool before = std::exchange(staged_complete_, false);
  show(before || completes);
  show_took_ = std::chrono::duration_cast<Duration>(Clock::now() - staged);
  return job_size_ - done;
}

void ZoneBuilder::step_done(std::size_t left) {
  left_ = left;
  note_shown();
  if (left > 0) {
    post_step();
  } else {
    building_ = false;
    built_();
    // What came meanwhile is not waited for: that may go on for long.
    if (when_whole_) when_whole(std::exchange(when_whole_, nullptr));
    build_next();
    if (!building_ && unshown_) show_when_rested();  // a running step may write unshown_
  }
  count_queued();
}

void ZoneBuilder::show_when_rested() {
  rest_timer_.expires_at(rested_after_show());
  rest_timer_.async_wait([this, gate = gate_](const boost::system::error_code& error) {
    if (error || gate->closed || building_) return;
    queue_.emplace_back();
    build_next();
  });
}

// Whoever has the catalog.
void ZoneBuilder::show(bool complete) {
  const ZoneSnapshot* const before = catalog_.snapshot().get();
  const auto& after = catalog_.show(complete, serial_now());
  if (after.get() == before || (kept_ && !after->complete())) return;
  kept_ = false;
  cell_.show(after);
  last_shown_ = Clock::now();
}

// On the control thread, with nothing under way at the builder.
void ZoneBuilder::note_shown() {
  const bool another = std::exchange(snapshot_, catalog_.snapshot()) != catalog_.snapshot();
  for (const Problem& problem : catalog_.take_problems()) {
    problems_.Add({{"kind", problem.kind}}).Increment();
    log_.warn(problem.where + ": " + problem.what);
  }
  shown_names_ = catalog_.names();
  shown_records_ = catalog_.records();
  names_.Set(static_cast<double>(shown_names_));
  records_.Set(static_cast<double>(shown_records_));
  serial_.Set(static_cast<double>(snapshot_->serial()));
  if (another) changed_();
  renew_serial();
}

// Unix time as it was at the start, and what has passed since: a clock that is set back does not
// stop it.
std::uint32_t ZoneBuilder::serial_now() const {
  const auto passed = std::chrono::duration_cast<std::chrono::seconds>(Clock::now() - begun_);
  return first_serial_ + static_cast<std::uint32_t>(passed.count());
}

// In the next second, if nothing else has changed by then.
void ZoneBuilder::renew_serial() {
  if (!catalog_.owes_serial() || std::exchange(renewing_, true)) return;
  serial_timer_.expires_at(begun_ + std::chrono::seconds{snapshot_->serial() + 1 - first_serial_});
  serial_timer_.async_wait([this, gate = gate_](const boost::system::error_code& error) {
    if (error || gate->closed) return;
    renewing_ = false;
    if (!building_) flush();  // else what is built brings another serial, or comes here again
  });
}

void ZoneBuilder::count_queued() {
  std::size_t waiting = building_ ? left_ : 0;
  for (const ClusterDelta& delta : queue_) waiting += Catalog::changes_in(delta);
  queued_.Set(static_cast<double>(waiting));
}

}  // namespace muster::dns
