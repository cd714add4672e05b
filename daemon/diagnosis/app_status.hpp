#pragma once

#include <optional>
#include <string>
#include <vector>

#include "api/app.hpp"
#include "daemon/diagnosis/vip_status.hpp"
#include "dns/core/mesos_records.hpp"
#include "mesos/core/label_errors.hpp"

// The status of an app, as a pure function.
namespace muster::daemon {

/// Everything that one request has collected about an app or its VIPs.
struct DiagnosisInput {
  struct KnownVip {
    lb::Balancer::VipStatus status;
    TaskList tasks;  // of all apps that declare the VIP
  };
  struct Part {
    std::string node;
    api::AppPart facts;
  };

  std::string id;
  TaskList tasks = {};
  bool is_suspended = false;
  bool balances = true;  // this node has a working load balancer
  std::vector<KnownVip> vips = {};
  std::map<std::string, std::string> rejected_vips = {};  // the reason, by vip_label()
  std::optional<dns::Naming> naming = {};                 // empty if DNS is disabled
  std::string domain = {};
  NodeFindings node = {};
  std::vector<Part> parts = {};
  bool lacks_edge_part = false;  // a node that may route the app has not responded
  api::AppHealth health = {};
};

api::App diagnose_app(const DiagnosisInput& input);

/// Returns the verdict on a label that the Mesos parser has ignored.
api::Diagnosis diagnose_label(const mesos::LabelErrors::Error& error);
api::Diagnosis diagnose_rejected_vip(const std::string& vip, const std::string& why);
/// Returns the verdict on the tasks' HAPROXY_GROUP, if edge nodes serve these groups.
api::Diagnosis diagnose_edge_group(const TaskList& tasks, const std::set<std::string>& served);

}  // namespace muster::daemon
