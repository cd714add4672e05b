#pragma once

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/steady_timer.hpp>

#include "base/io/resolver.hpp"
#include "mesos/io/observer.hpp"
#include "mesos/io/observer_metrics.hpp"
#include "mesos/io/redirect.hpp"
#include "mesos/io/zk_detector.hpp"

namespace muster::mesos {

/// Lists the Mesos masters and their addresses. They come from the configuration or from ZooKeeper,
/// or from the saved list if ZooKeeper fails first. Use it only on the control executor.
class MasterDirectory {
 public:
  struct Context {
    const ObserverOptions& options;
    ObserverMetrics& metrics;
    Resolver& resolver;
    /// Called with each new list. `has_new_leader` is true if its first master has changed.
    std::function<void(bool has_new_leader)> on_list;
    /// Receives ZooKeeper's errors while no master is known.
    std::function<void(const std::string&)> on_error;
  };

  /// Keeps the ZooKeeper session open while it exists.
  class Lease {
   public:
    explicit Lease(MasterDirectory& directory) : directory_{directory} { add(1); }
    ~Lease() { add(-1); }
    Lease(const Lease&) = delete;
    Lease& operator=(const Lease&) = delete;

   private:
    void add(int count) {
      directory_.leases_ += count;
      directory_.changed_.cancel();
    }
    MasterDirectory& directory_;
  };

  MasterDirectory(const boost::asio::any_io_executor& control, boost::asio::thread_pool& workers,
                  Context context);

  /// Runs until it is canceled. It has a ZooKeeper session only while this node observes or a Lease
  /// exists, which applies to few of a cluster's nodes.
  boost::asio::awaitable<void> run();
  void set_observing(bool is_observing);
  bool is_observing() const noexcept { return is_observing_; }
  /// See the functions of Observer that have these names.
  void set_own_address(const IpAddress& address) { own_address_ = address; }
  void set_saved_masters(std::vector<MasterInfo> masters, Observer::OnMasters on_change);

  Targets& targets() noexcept { return targets_; }
  const Targets& targets() const noexcept { return targets_; }
  bool zookeeper_knows_leader() const { return is_connected_ && zookeeper_has_leader_; }
  /// Returns once a master is known. The caller sets the time limit.
  boost::asio::awaitable<void> wait_for_masters();

  /// Returns the https:// URL of a master that is listed for plain HTTP. It has the master's host
  /// name if ZooKeeper has reported one, because certificates have names.
  MasterUrl tls_url(MasterUrl url) const;
  /// Returns the URL under which a master is listed, given the one with which it was reached.
  MasterUrl listed_url(const MasterUrl& reached) const;

  void record_addresses(const std::string& host, const std::vector<IpAddress>& addresses);
  /// Resolves the configured host names. A failure keeps a name's previous addresses.
  boost::asio::awaitable<void> resolve_names(Duration limit);
  /// Returns true if `address`, an endpoint or a URL, refers to the master at `url`.
  bool has_address(const MasterUrl& url, const std::string& address) const;
  /// Returns the listed masters and the leader as other nodes reach them, sorted by endpoint.
  std::vector<Master> masters_for_publication(const std::optional<Master>& leader) const;

 private:
  bool needs_zookeeper() const noexcept { return is_observing_ || leases_ > 0; }
  boost::asio::awaitable<void> wait_until_unneeded();
  void on_masters(const std::vector<MasterInfo>& masters);
  void on_connected(bool is_connected);
  void on_error(const std::string& error);
  void use_masters(const std::vector<MasterInfo>& masters);
  std::vector<IpAddress> addresses_of(const MasterUrl& url) const;
  Master replace_loopback(Master master) const;

  Context context_;
  Targets targets_;
  boost::asio::steady_timer changed_;  // canceled when the list or needs_zookeeper() changes
  std::optional<ZkDetector> detector_;
  bool is_observing_ = true;
  int leases_ = 0;
  bool is_connected_ = false;
  bool zookeeper_has_leader_ = false;
  bool has_logged_failure_ = false;  // of the ZooKeeper connection, since it last worked
  std::vector<MasterInfo> saved_masters_;
  Observer::OnMasters save_masters_;
  std::map<Endpoint, std::string> hostnames_;                // from ZooKeeper
  std::map<std::string, std::vector<IpAddress>> addresses_;  // of the names in the list
  std::optional<IpAddress> own_address_;                     // empty without a cluster
};

}  // namespace muster::mesos
