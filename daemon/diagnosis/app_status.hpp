#pragma once

#include <optional>
#include <string>
#include <vector>

#include "api/app.hpp"
#include "daemon/apps/app_health.hpp"
#include "daemon/diagnosis/vip_status.hpp"
#include "dns/core/mesos_records.hpp"

// The status of an app, as a pure function.
namespace muster::daemon {

/// Everything that one request has collected about an app or its VIPs.
struct DiagnosisInput {
  struct KnownVip {
    lb::Balancer::VipStatus status;
    TaskList tasks;  // of all apps that declare the VIP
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
  std::vector<api::AppPart> parts = {};  // one for each node; its routes list that node
  std::vector<api::UnreachableNode> unheard = {};
  bool lacks_edge_part = false;  // a node that may route the app has not responded
  AppRecord record = {};
};

/// Combines the app's recorded status with this request's findings, which apply without a delay.
api::App diagnose_app(const DiagnosisInput& input);

}  // namespace muster::daemon
