#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/io/named_pool.hpp"
#include "base/time.hpp"
#include "cluster/core/table.hpp"
#include "daemon/queries/calls.hpp"
#include "lb/io/calls/call_reader.hpp"

namespace muster::daemon {

/// This node's part of the service map. It reads the kernel only on request, and uses less than 1 %
/// of a core however many connections there are. Control thread only, except for names().
class LocalCalls {
 public:
  /// Appends calls to the report. It runs on the worker thread.
  using Reader = std::function<void(std::vector<NodeCall>&)>;
  /// Runs on the control thread before each refresh.
  using Source = std::function<Reader()>;

  LocalCalls() = default;
  ~LocalCalls();
  LocalCalls(const LocalCalls&) = delete;
  LocalCalls& operator=(const LocalCalls&) = delete;

  void add_source(Source source) { sources_.push_back(std::move(source)); }
  /// Calls `respond` with encode_report()'s text on the worker thread, within about 0.1 s.
  /// `revision` must change whenever the view does.
  void report(const cluster::Table& view, std::uint64_t revision,
              std::function<void(std::optional<std::string>)> respond);
  /// Returns the names that the last report used, or null if there is no recent report.
  std::shared_ptr<const CallNames> names() const;
  /// Frees the cached data once requests have stopped. Call it periodically.
  void release_if_idle();

 private:
  using Tasks = std::vector<cluster::StoredTask::Ptr>;
  struct Input {
    bool has_view = false;  // otherwise, the tasks and VIPs of the last refresh still apply
    Tasks tasks;
    lb::AddressBook::Allocations vips;
    std::vector<Reader> readers;
  };

  void refresh(const Input& input);
  void release();
  std::shared_ptr<const CallNames> update_names(const Input& input);

  std::vector<Source> sources_;
  TimePoint requested_at_{};                      // unset if nothing is cached
  std::optional<std::uint64_t> cached_revision_;  // of the view that the worker has
  std::atomic<TimePoint> next_refresh_{TimePoint{}};
  mutable std::mutex mutex_;
  std::shared_ptr<const CallNames> names_;  // guarded by mutex_

  // The worker owns these members. It starts with the first request.
  lb::CallReader reader_;
  std::string report_;
  Tasks tasks_;  // these three are the inputs of names_
  lb::AddressBook::Allocations vips_;
  std::vector<IpAddress> addresses_;
  std::unique_ptr<NamedPool> worker_;
};

}  // namespace muster::daemon
