#include "cli/trace/trace_report.hpp"

#include <cstdio>
#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include "cli/ask.hpp"
#include "cli/table.hpp"

namespace muster::cli {

TraceReport::TraceReport(bool json) : json_{json}, use_color_{isatty(STDOUT_FILENO) != 0} {}

void TraceReport::add(Verdict verdict, const std::string& step, const std::string& message) {
  const bool good = verdict == Verdict::good;
  const bool bad = verdict == Verdict::bad;
  if (bad) trace_.good = false;
  trace_.steps.push_back({step, good || bad ? std::optional{good} : std::nullopt, message});
  if (json_) return;
  std::string mark = good ? "✓" : bad ? "✗" : "–";
  if (use_color_) mark = (good ? "\x1b[32m" : bad ? "\x1b[31m" : "\x1b[2m") + mark + "\x1b[0m";
  print(fmt::format("{} {:10}{}\n", mark, step, printable(message)));
  std::fflush(stdout);
}

int TraceReport::finish() const {
  if (json_) print_json(api::to_json(trace_));
  return trace_.good ? kGood : kTrouble;
}

std::string format_latency(double milliseconds) {
  return fmt::format("{:.1f} ms", milliseconds);
}

}  // namespace muster::cli
