#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

#include <boost/json/object.hpp>

#include "base/app_name.hpp"
#include "base/task.hpp"
#include "base/vip_query.hpp"
#include "cluster/core/table.hpp"
#include "lb/io/balancer.hpp"

/// VIPs and tasks as the HTTP API says them. A VIP has one name in both: `web.marathon:80/tcp`, or
/// its address where a label gives it one.
namespace muster::daemon {

/// DC/OS's form ("vip", "protocol", "backend": [{"ip", "port"}]) with more in it.
boost::json::object vip_json(const lb::Balancer::VipStatus&);
/// `unseen`: Mesos has lost sight of its agent. `reason`: of its health, where it is known.
boost::json::object task_json(const Task&, bool unseen = false, std::string reason = {});

/// What both call a VIP: `web.marathon:80/tcp`, `10.1.2.3:80/tcp`.
std::string vip_label(const lb::Balancer::VipStatus&);
std::string vip_label(const VipLabel&);

/// How many records `/v1/records?limit=` asks for, as far as they are listed at once; empty text:
/// it does not say. None: that is no number.
std::optional<std::size_t> record_limit(std::string_view text);

/// Selects VIPs, and the tasks and ports that declare them, for a `vip` parameter. See VipQuery.
class VipFilter {
 public:
  explicit VipFilter(std::string_view text);  // empty text selects everything
  /// Also uses the named VIPs of the view: their addresses select tasks, and a name that exists
  /// exactly is not completed with a framework.
  VipFilter(std::string_view text, const cluster::Table& view);

  bool empty() const noexcept { return empty_; }
  bool takes(const lb::Balancer::VipStatus&) const;
  bool takes(const TaskPort&) const;
  bool takes(const Task&) const;

 private:
  bool takes(const VipQuery&, const std::string& host, Port, Protocol) const;

  bool empty_;
  VipQuery query_;
  VipQuery label_query_;  // `query_`, with an allocated address replaced by its name
  VipQuery::Match least_ = VipQuery::Match::without_framework;
};

/// What `/v1/tasks` is asked for. Each part that is not empty narrows it.
struct TaskFilter {
  VipFilter vip;
  std::string node;  // an address of the agent, or its id
  AppName app;
  std::string id;
  bool takes(const Task&) const;
};

}  // namespace muster::daemon
