#pragma once

#include <map>
#include <optional>
#include <string>

#include <prometheus/counter.h>
#include <prometheus/family.h>
#include <prometheus/gauge.h>
#include <prometheus/registry.h>

#include "base/io/http/certificates.hpp"
#include "base/io/log_once.hpp"
#include "base/problems.hpp"

namespace muster::http {

/// What is counted of asking a master, an agent or a Marathon. Control thread only; the registry
/// must outlive it.
class AskMetrics {
 public:
  struct Names {
    std::string who;       // "master", "agent" …
    std::string log;       // how its log lines begin
    std::string problems;  // of the metrics
    std::string expiry;
  };

  AskMetrics(prometheus::Registry& registry, Names names);

  /// Counts each by its kind and names it in the log once, for all instances of an app.
  void count(const Problems& problems);
  void count_problem(const std::string& kind, const std::string& line);
  /// The certificates of either end of a connection; nothing known: nothing shown.
  void show_client(const std::optional<Validity>& validity) { show("client", validity); }
  void show_peer(const std::optional<Validity>& validity) { show(names_.who, validity); }
  /// By whose they are, "client", "master" or "agent", as last shown.
  const std::map<std::string, Validity>& certificates() const noexcept { return certificates_; }

 private:
  void show(const std::string& whose, const std::optional<Validity>& validity);

  const Names names_;
  std::map<std::string, Validity> certificates_;
  prometheus::Family<prometheus::Counter>& problems_;
  prometheus::Family<prometheus::Gauge>& expiry_;
  LogOnce log_;
};

/// One that has no labels.

}  // namespace muster::http
