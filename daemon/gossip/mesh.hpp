#pragma once

#include <chrono>
#include <deque>
#include <functional>
#include <future>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <boost/asio/thread_pool.hpp>

#include "base/io/log_once.hpp"
#include "base/observation.hpp"
#include "cluster/core/cluster.hpp"
#include "cluster/core/external.hpp"
#include "cluster/core/participant.hpp"
#include "config/own_address.hpp"
#include "daemon/config.hpp"
#include "daemon/gossip/identity.hpp"
#include "daemon/gossip/key_rings.hpp"
#include "daemon/gossip/publishers.hpp"
#include "daemon/marathon/marathons.hpp"
#include "daemon/network/networks.hpp"
#include "gossip/io/node.hpp"
#include "mesos/io/observer.hpp"

namespace prometheus {
class Gauge;
class Registry;
}  // namespace prometheus

namespace muster::daemon {

/// Of Member::metadata: "agent" or "master", who says what runs on that node.
inline constexpr std::string_view kSourceKey = "source";
/// The same: there, and "yes", while that node has "agent" and its agent does not answer it.
inline constexpr std::string_view kSilentKey = "agent_silent";
/// The same: there, and "yes", while that node is a way in from outside.
inline constexpr std::string_view kEdgeKey = "edge";

/// Ties gossip to the cluster's state: members to hosts that are down, replicated records to the
/// view, and the election to who observes and publishes. Control thread only.
class Mesh {
 public:
  /// What changed in the view; called on the control thread.
  using OnDelta = std::function<void(const ClusterDelta&)>;
  /// What happened to members, a line each.
  using OnNews = std::function<void(std::vector<std::string>)>;

  /// `disk`: one thread, for what is written. Throws ConfigError for keys that cannot be read and
  /// for a combination gossip refuses.
  Mesh(boost::asio::any_io_executor control, boost::asio::thread_pool& workers,
       boost::asio::thread_pool& disk, const Config&, cluster::Cluster&, cluster::External&,
       Marathons&, Networks&, mesos::Observer*, prometheus::Registry&, OnDelta, OnNews);
  ~Mesh();
  Mesh(const Mesh&) = delete;
  Mesh& operator=(const Mesh&) = delete;

  /// Opens the sockets. False: said why in the log.
  bool start();
  /// Decides on roles and keeps what must survive a restart, until cancelled.
  boost::asio::awaitable<void> run();
  /// While this node is alone, whether gossip.join names nobody or nobody there answers: asks the
  /// leading master where its agents are. Until cancelled.
  boost::asio::awaitable<void> find_others();
  /// Says goodbye to the others. Callbacks posted before may still run.
  void stop();

  /// What the observer said, as it came. True if it is to be given to the cluster.
  bool admit(const Observation&);
  /// After anything that may have written records: gives them to the others.
  void flush();
  /// Tells the others whether the agent that this node should ask does not answer it.
  void tell_agent_silent(bool silent);
  /// Tells the others whether this node is a way in from outside that serves.
  void tell_edge(bool serves);
  /// Addresses of living nodes that are.
  std::set<IpAddress> edges() const;
  /// Addresses of living nodes that say so.
  std::vector<std::string> silent_agents() const;
  /// Reads the key file again: live rotation. What is wrong with it, and then nothing changed;
  /// empty: it was read, or there is none.
  std::string reload_keys();
  /// This node's ring, and what the others have of it.
  KeyRings keys() const;
  /// See Publishers::seats().
  std::vector<std::pair<std::string, std::vector<std::string>>> seats() const {
    return publishers_.seats(*node_->members());
  }
  /// Why this node, which was meant to, never publishes; empty: it may, or is not to.
  std::string hindrance() const {
    return observer_ == nullptr || config_.mesos.observer == "no" ? "" : publishers_.hindrance();
  }

  /// Why other nodes reject the records that this node writes; empty if they accept them.
  const std::string& signing_hindrance() const noexcept { return publishers_.hindrance(); }

  struct Status {
    cluster::Role role = cluster::Role::follower;
    std::string publisher_at;  // what people know the publisher by: its address
    NodeId publisher;          // empty: none is known
    bool deaf = false;         // the publisher is another node, and no master answers it
    std::size_t alive = 0;
    std::size_t known = 0;
    std::size_t held = 0;  // deaths that are known and not acted on
  };
  /// As of the last decision on roles, half a second ago at most.
  const Status& status() const noexcept { return status_; }
  /// See gossip::NodeStats.
  std::chrono::nanoseconds state_age() const { return node_->stats().state_age; }
  bool isolated() const { return node_->stats().isolated; }
  const NodeId& self() const noexcept { return identity_.id; }
  /// What keeps this node from being one with the others; empty: nothing that is known.
  std::string trouble() const;
  /// Another node has this one's id: it takes no part until it is started anew.
  bool yielded() const noexcept { return yielded_to_.has_value(); }
  /// The daemon ends because it has to listen elsewhere, or to be another node: no end that
  /// somebody asked for.
  bool starts_anew() const noexcept { return starts_anew_; }
  /// VIPs of `[[vip]]` that do not hold as a node has them, a sentence each.
  std::vector<std::string> vip_troubles() const;
  /// See Publishers::vetted().
  gossip::MemberList members() const;
  /// See gossip::Node::ask(), and questions.hpp, which is what to use.
  void ask(std::vector<NodeId> whom, std::string question, std::size_t most, Duration patience,
           std::function<void(std::vector<gossip::NodeReply>)> done) const {
    node_->ask(std::move(whom), std::move(question), most, patience, std::move(done));
  }
  using Answer = std::function<void(std::optional<std::string>)>;
  /// Before start(): what others ask of this node.
  void on_question(std::function<void(const std::string&, Answer)> answer) {
    on_question_ = std::move(answer);
  }

 private:
  gossip::NodeOptions node_options();
  std::future<void> keep_identity();
  gossip::NodeCallbacks callbacks();
  /// Replicated records on their way to the view, and how far they have come.
  struct Incoming {
    std::vector<gossip::RecordWrite> writes;
    std::size_t next = 0;
  };

  void decide();
  void decide_networks();
  void watch_publisher_release(const std::vector<Member>&);
  void perform(cluster::Steps);
  bool reach() const;
  void watch_address(TimePoint now);
  void consider_address(const std::optional<host::OwnAddress>&);
  void start_anew();
  void on_yield(const Endpoint& other);
  void on_members(const std::vector<Member>&);
  void on_records(std::vector<gossip::RecordWrite>);
  void on_superseded();
  void on_shard_lost(const std::string& octets);
  void drain();
  void write_own(cluster::OwnShards);
  static std::vector<gossip::RecordWrite> to_gossip(std::vector<cluster::RecordWrite>);
  void tell_news(const std::vector<Member>&);
  void note_status(const std::vector<Member>&);
  void keep_members();
  std::vector<gossip::Key> read_keys();
  std::map<std::string, std::string> complete(std::map<std::string, std::string>) const;
  void tell(std::map<std::string, std::string> metadata);
  void find_agent();

  boost::asio::any_io_executor control_;
  boost::asio::thread_pool& workers_;
  boost::asio::thread_pool& disk_;
  const Config& config_;
  cluster::Cluster& cluster_;
  cluster::External& external_;
  Marathons& marathons_;
  Networks& networks_;
  mesos::Observer* observer_;  // null: no masters are configured
  prometheus::Registry& registry_;
  OnDelta on_delta_;
  OnNews on_news_;
  std::function<void(const std::string&, Answer)> on_question_;
  Identity identity_;
  Publishers publishers_;
  cluster::Participant participant_;
  std::map<std::string, std::string> told_;  // what the others know of this node
  std::vector<std::string> key_ids_;
  std::optional<Endpoint> agent_at_;  // the Mesos agent on this machine, as this node sees it
  AgentId agent_;                     // its id, once it is known
  bool agent_silent_ = false;
  bool serves_edge_ = false;
  std::string asks_marathon_;                   // see cluster::kMarathonKey
  std::map<std::string, std::string> network_;  // see cluster::kNetworkKey
  std::unique_ptr<gossip::Node> node_;
  std::deque<Incoming> inbox_;
  bool draining_ = false;
  bool stopped_ = false;
  std::optional<IpAddress> guess_;          // at which we listen, as nothing names an address
  std::optional<IpAddress> other_address_;  // the kernel's choice when last looked, while cut off
  TimePoint next_guess_ = TimePoint::max();
  bool starts_anew_ = false;
  std::optional<Endpoint> yielded_to_;
  bool unanswered_ = false;  // no address of gossip.join has answered when this node was last alone
  Status status_;
  TimePoint started_;
  std::vector<Endpoint> kept_members_;
  bool keeping_members_ = false;  // they are being written
  std::vector<Endpoint> join_;    // configured, and as it was on disk
  std::vector<Endpoint> own_;     // where the others find this node
  prometheus::Gauge& publishing_;
  prometheus::Gauge& held_;
  LogOnce log_once_;
};

}  // namespace muster::daemon
