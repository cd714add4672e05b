#include "cli/trace/trace_app.hpp"

#include "base/text.hpp"
#include "cli/show/diagnosis.hpp"
#include "cli/table.hpp"

namespace muster::cli {
namespace {

constexpr std::size_t kMaxShownRows = 16;  // of instances, and of denials
constexpr std::size_t kMaxShownNodes = 3;

/// The findings have already decided the exit status, so the details only warn.
void add_detail(const api::Diagnosis& status, const std::string& step, const std::string& text,
                TraceReport& report) {
  report.add(status.is_ok() ? Verdict::good : Verdict::warning, step,
             status.is_ok() ? text : text + " [" + status.reason + ']');
}

void report_instances(const api::App& app, TraceReport& report) {
  for (std::size_t i = 0; i < app.instances.size() && i < kMaxShownRows; ++i) {
    const api::AppInstance& instance = app.instances[i];
    const std::string where =
        instance.endpoints.empty() ? "on " + instance.node : some_of(instance.endpoints, 2);
    report.add(instance.usable ? Verdict::good : Verdict::warning, "instance",
               where + ": " + instance.why + " (" + instance.task + ')');
  }
  if (app.instances.size() > kMaxShownRows) {
    report.add(Verdict::unknown, "instance", "for the others, run: muster tasks " + app.app);
  }
}

void report_policy(const api::App& app, TraceReport& report) {
  for (const api::PolicyApp& policy : app.policy) {
    report.add(Verdict::unknown, "policy",
               "group " + policy.group + " allows " +
                   (policy.allow.empty() ? "only itself" : policy.allow) +
                   (policy.enforced ? " (enforced)" : " (audit only)"));
  }
  for (std::size_t i = 0; i < app.denied.size() && i < kMaxShownRows; ++i) {
    const api::PolicyDenial& denial = app.denied[i];
    report.add(denial.enforced ? Verdict::warning : Verdict::unknown, "policy",
               (denial.enforced ? "denied " : "would deny ") + denial.from +
                   (denial.source.empty() ? "" : " (" + denial.source + ')') + " to " + denial.to +
                   " on port " + std::to_string(denial.port) + '/' + denial.protocol + ", " +
                   span(std::optional{denial.last_seconds}) + " ago");
  }
}

}  // namespace

void report_app_status(const api::App& app, TraceReport& report) {
  if (app.findings.empty()) {
    report.add_diagnosis("app", app.app, app.status,
                         describe_usable(app.usable, app.total, "instance"));
  }
  for (const api::Diagnosis& finding : app.findings) report.add_diagnosis("app", app.app, finding);
  const api::AppHealth& health = app.health;
  if (health.since_seconds) {
    report.add(Verdict::unknown, "since", "the fault began " + span(health.since_seconds) + " ago");
  }
  if (!health.callers.empty() && !app.status.is_ok()) {
    report.add(Verdict::unknown, "clients", describe_failed_clients(health, kMaxShownRows));
  }
}

void report_app(const api::App& app, TraceReport& report) {
  report_app_status(app, report);
  for (const api::AppLabel& label : app.labels) {
    report.add(Verdict::unknown, "label",
               label.name + (label.hidden          ? " (value not shown)"
                             : label.value.empty() ? " (empty)"
                                                   : ": " + label.value));
  }
  if (app.labels.empty() && !app.instances.empty() && app.status.reason != "label_warning") {
    report.add(Verdict::unknown, "label",
               "the app has no valid muster label; for a VIP, add a label such as VIP_0: /web:80 "
               "to one of its ports");
  }
  for (const api::AppDnsName& name : app.names) {
    report.add(Verdict::unknown, "dns", name.name + ": " + name.use);
  }
  report_instances(app, report);
  for (const api::VipReport& vip : app.vips) {
    add_detail(
        vip.status, "vip",
        vip.label + " at " + vip.address + ": " + describe_usable(vip.usable, vip.total, "backend"),
        report);
    if (vip.canary_percent.has_value()) continue;  // the apps share the VIP on purpose
    api::Strings others = vip.apps;
    if (others.size() < 2 || std::erase(others, app.app) == 0) continue;
    report.add(Verdict::warning, "vip",
               vip.label + " also sends connections to " + some_of(others, kMaxShownNodes) +
                   "; if that is not intended, give each app its own VIP label");
  }
  for (const api::AppRoute& route : app.routes) {
    add_detail(route.status, "ingress",
               join(route.routes) + " on " + some_of(route.nodes, kMaxShownNodes) + ": " +
                   describe_usable(route.usable, route.total, "instance"),
               report);
  }
  report_policy(app, report);
  if (app.unheard.empty()) return;
  api::Strings nodes;
  for (const api::UnreachableNode& node : app.unheard) nodes.push_back(node.node + ' ' + node.why);
  report.add(Verdict::unknown, "nodes",
             "label errors, routes and denials may be missing: " + some_of(nodes, kMaxShownNodes));
}

}  // namespace muster::cli
