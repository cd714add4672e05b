#include "base/io/http/ask_metrics.hpp"

#include <utility>

namespace muster::http {

AskMetrics::AskMetrics(prometheus::Registry& registry, Names names)
    : names_{std::move(names)},
      problems_{prometheus::BuildCounter()
                    .Name(names_.problems)
                    .Help("Problems reading state from the " + names_.who + ", by kind")
                    .Register(registry)},
      expiry_{prometheus::BuildGauge()
                  .Name(names_.expiry)
                  .Help("Unix time at which a certificate used with the " + names_.who + " expires")
                  .Register(registry)} {}

void AskMetrics::count(const Problems& problems) {
  for (std::size_t i = 0; i < problems.kept().size(); ++i) {
    count_problem(problems.kept()[i].kind, problems.sentence(i));
  }
  for (const auto& [kind, times] : problems.repeated()) {
    problems_.Add({{"kind", kind}}).Increment(static_cast<double>(times));
  }
  if (problems.left_out() > 0) {
    problems_.Add({{"kind", "more"}}).Increment(static_cast<double>(problems.left_out()));
  }
}

void AskMetrics::count_problem(const std::string& kind, const std::string& line) {
  problems_.Add({{"kind", kind}}).Increment();
  log_.warn(names_.log + ": " + line);
}

void AskMetrics::show(const std::string& whose, const std::optional<Validity>& validity) {
  if (!validity) return;
  certificates_[whose] = *validity;
  expiry_.Add({{"certificate", whose}}).Set(static_cast<double>(validity->ends));
}

}  // namespace muster::http
