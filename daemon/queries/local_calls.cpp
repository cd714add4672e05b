#include "daemon/queries/local_calls.hpp"

#include <algorithm>
#include <set>

#include <boost/asio/post.hpp>

#include "base/io/cpu_time.hpp"
#include "base/io/exceptions.hpp"
#include "base/io/local_addresses.hpp"
#include "lb/io/connections_traffic.hpp"

namespace muster::daemon {
namespace {

/// The pause after a refresh, as a multiple of its CPU time.
constexpr int kCallRefreshFactor = 200;
constexpr Duration kMinCallRefreshInterval{2'000};
/// How long the cluster's tasks stay cached for the next request.
constexpr Duration kCallCacheTime{300'000};

}  // namespace

LocalCalls::~LocalCalls() {
  if (worker_ != nullptr) worker_->join();
}

std::shared_ptr<const CallNames> LocalCalls::names() const {
  const std::scoped_lock lock{mutex_};
  return names_;
}

void LocalCalls::report(const cluster::Table& view, std::uint64_t revision,
                        std::function<void(std::optional<std::string>)> respond) {
  if (worker_ == nullptr) worker_ = std::make_unique<NamedPool>("calls");
  requested_at_ = Clock::now();
  std::shared_ptr<Input> input;
  if (requested_at_ >= next_refresh_.load()) {
    input = std::make_shared<Input>();
    input->has_view = std::exchange(cached_revision_, revision) != revision;
    if (input->has_view) {
      input->tasks = view.list();
      input->vips.reserve(view.vips().size());
      for (const auto& [name, vip] : view.vips()) input->vips.push_back(vip);
    }
    for (const Source& source : sources_) input->readers.push_back(source());
    next_refresh_ = TimePoint::max();  // until refresh() has measured its cost
  }
  boost::asio::post(*worker_, [this, input = std::move(input), respond = std::move(respond)] {
    if (input != nullptr && !run_isolated("a service map request", [&] { refresh(*input); })) {
      next_refresh_ = Clock::now();
    }
    respond(report_);
  });
}

void LocalCalls::release_if_idle() {
  const TimePoint now = Clock::now();
  if (requested_at_ == TimePoint{} || now < requested_at_ + kCallCacheTime) return;
  if (now < next_refresh_.load()) return;  // until then, a request needs the cached report
  requested_at_ = {};
  cached_revision_.reset();
  boost::asio::post(*worker_, [this] { release(); });
}

void LocalCalls::release() {
  reader_ = lb::CallReader{};
  std::string{}.swap(report_);
  Tasks{}.swap(tasks_);
  lb::AddressBook::Allocations{}.swap(vips_);
  std::shared_ptr<const CallNames> previous;  // may be large, so it is freed after unlocking
  const std::scoped_lock lock{mutex_};
  previous.swap(names_);
}

std::shared_ptr<const CallNames> LocalCalls::update_names(const Input& input) {
  std::vector<IpAddress> addresses = local_addresses();
  auto previous = names();  // may be large, so it is freed after unlocking
  if (input.has_view && (input.tasks != tasks_ || input.vips != vips_)) {
    tasks_ = input.tasks;
    vips_ = input.vips;
  } else if (previous && addresses == addresses_) {
    return previous;
  }
  addresses_ = std::move(addresses);
  lb::AddressBook::Tasks tasks;
  tasks.reserve(tasks_.size());
  for (const auto& stored : tasks_) tasks.push_back(std::make_shared<const Task>(stored->task()));
  auto current = std::make_shared<const CallNames>(std::make_shared<const lb::AddressBook>(
      tasks, vips_, std::set<IpAddress>{addresses_.begin(), addresses_.end()}));
  const std::scoped_lock lock{mutex_};
  names_ = current;
  return current;
}

void LocalCalls::refresh(const Input& input) {
  const auto started = thread_cpu_time();
  const auto current = update_names(input);
  std::vector<NodeCall> calls;
  for (const lb::Call& call : reader_.read(*current->book)) {
    calls.push_back(node_call(call, *current->book));
  }
  for (const Reader& read : input.readers) read(calls);
  report_ = encode_report(std::move(calls), reader_.omitted());
  const auto cost = std::chrono::ceil<Duration>(thread_cpu_time() - started);
  next_refresh_ = Clock::now() + std::max(kMinCallRefreshInterval, cost * kCallRefreshFactor);
}

}  // namespace muster::daemon
