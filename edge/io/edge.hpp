#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/thread_pool.hpp>
#include <prometheus/counter.h>
#include <prometheus/gauge.h>
#include <prometheus/registry.h>

#include "base/cluster_delta.hpp"
#include "base/io/log_once.hpp"
#include "edge/core/additions.hpp"
#include "edge/core/apps.hpp"
#include "edge/core/proxy.hpp"
#include "edge/core/reach.hpp"
#include "edge/core/refused.hpp"
#include "edge/io/counts.hpp"
#include "edge/io/folder.hpp"

namespace muster::edge {

struct EdgeOptions {
  Scope scope;
  MainSettings settings;
  std::string master_socket;
  std::string crt_list;   // of the certificates that are good; may come later
  std::string additions;  // the folder of the operator's own files
  Reach reach;            // of HAProxy
  Duration check_settings{5'000};
  /// What HAProxy has refused of the operator's may be good by now: a file that it names is there.
  Duration try_refused{60'000};
};

/// At least so long between two reloads: the old process of each stays as long as its connections.
inline constexpr Duration kReloadPause{5'000};

/// How much of the cluster is known. What HAProxy has from before stays until more is.
enum class ClusterKnowledge : std::uint8_t {
  nothing,           // nothing is touched
  without_marathon,  // no service port is taken out
  all,
};

/// Drives one HAProxy, which runs whether this process does or not: tells it over its socket which
/// instances serve, and keeps the files that it would start with. Control thread only; sockets are
/// asked on a thread of its own, and files written on `disk`.
class Edge {
 public:
  Edge(boost::asio::any_io_executor control, boost::asio::thread_pool& disk, EdgeOptions options,
       prometheus::Registry& registry);
  ~Edge();
  Edge(const Edge&) = delete;
  Edge& operator=(const Edge&) = delete;

  void apply(const ClusterDelta& delta);
  void set_knowledge(ClusterKnowledge known);
  /// Those that a port can name: HAProxy would not start with another.
  void set_certificate_files(std::set<std::string> files);
  /// Until cancelled. HAProxy goes on as it is.
  boost::asio::awaitable<void> run();

  struct Status {
    bool answers = false;
    std::string version;
    std::string mark;  // of the text that it was started with
    std::uint64_t pid = 0;
    std::string error;         // why it does not answer, or has refused its new configuration
    std::string disk_error;    // the files are old
    std::string wants_reload;  // why; empty: it does not
    TimePoint last_reload{};
    std::set<Bind> taken;  // that is to be opened, and other programs have
    std::map<std::string, std::string> refused_files;  // of the operator's, with the reason
  };
  const Status& status() const noexcept { return status_; }
  /// Of the ports where hosts are asked for, those that another program has.
  std::vector<Port> lost_ports() const;
  /// Clients find here what they poll_haproxy for.
  bool serves() const { return status_.answers && lost_ports().empty(); }
  const Apps& apps() const noexcept { return apps_; }
  const Proxy& proxy() const noexcept { return proxy_; }
  /// What HAProxy has counted, by app. Any thread.
  const std::shared_ptr<Counter>& counter() const noexcept { return counter_; }

 private:
  struct Reload {
    std::string reason;
    std::uint64_t pid = 0;  // of the process that is to be followed by another
    std::uint64_t failed = 0;
    TimePoint since{};
  };

  struct Tried {
    AdditionFiles good;
    std::map<std::string, std::string> refused;
  };

  static Tried try_additions(AdditionFiles files, const EdgeOptions& options);
  void check_settings();
  void apply_settings(bool tls, AdditionFiles files, std::optional<Tried> tried);
  void check_ports();
  void look_for_refused();
  void take_refused(Refused found);
  void load_directory();
  boost::asio::awaitable<void> poll_haproxy();
  boost::asio::awaitable<void> read_haproxy_state();
  boost::asio::awaitable<void> steer();
  boost::asio::awaitable<void> find_idle_slots();
  boost::asio::awaitable<void> report_unreachable(ErrorCode error);
  void write();
  boost::asio::awaitable<void> reload_if_due();
  boost::asio::awaitable<void> follow_reload();
  void end_reload(std::string error);
  boost::asio::awaitable<void> wait();

  boost::asio::any_io_executor control_;
  boost::asio::thread_pool& disk_;
  boost::asio::thread_pool sockets_{1};
  EdgeOptions options_;
  Apps apps_;
  Proxy proxy_;
  std::shared_ptr<ConfigDirectory> directory_;  // the disk thread's
  std::shared_ptr<Counter> counter_;
  ClusterKnowledge knowledge_ = ClusterKnowledge::nothing;
  bool directory_loaded_ = false;
  std::optional<AdditionFiles> additions_;  // as they were when last looked at; none: not yet
  bool checking_settings_ = false;
  std::set<Bind> opened_;      // of Proxy::wanted_binds(), as HAProxy's files have them
  std::set<Bind> last_taken_;  // at the last poll_haproxy while HAProxy was away
  TimePoint next_settings_{};
  TimePoint next_trial_{};  // of the operator's files, if any is refused
  bool suspects_ = false;   // that an app's section is what HAProxy refuses
  bool searching_ = false;  // for it
  bool writing_ = false;
  bool files_current_ = false;  // HAProxy could start with what is there
  TimePoint next_poll_{};
  TimePoint next_read_{};
  TimePoint next_write_{};
  TimePoint next_reload_{};
  TimePoint next_version_{};
  TimePoint wanted_since_{};
  Duration reload_pause_;
  std::unique_ptr<Reload> reload_;  // under way
  boost::asio::steady_timer timer_;
  Status status_;
  LogOnce log_once_;
  prometheus::Gauge& up_;
  prometheus::Counter& commands_;
  prometheus::Family<prometheus::Counter>& reloads_;
};

}  // namespace muster::edge
