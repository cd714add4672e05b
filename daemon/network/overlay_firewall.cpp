#include "daemon/network/overlay_firewall.hpp"

#include <utility>

namespace muster::daemon {

bool OverlayFirewall::set_input(const network::NodeFile& node, network::FirewallCheck check) {
  std::optional<Input> input;
  if (!node.networks.empty()) {
    input = Input{{}, std::move(check)};
    input->node.networks = node.networks;
  }
  return std::exchange(input_, input) != input;
}

boost::asio::awaitable<void> OverlayFirewall::check(CheckRun& run) {
  constexpr Duration kRecheckInterval{3'000};  // so that a fix shows promptly
  std::optional<Input> checked = input_;
  if (!checked) {
    blocks_.clear();
  } else {
    auto evaluate = [input = *checked] { return network::check_firewall(input.node, input.check); };
    auto running = run.on_thread<std::vector<network::PathProblem>>(std::move(evaluate));
    blocks_ = co_await std::move(running);
  }
  checked_ = std::move(checked);
  if (!blocks_.empty()) run.repeat_in(kRecheckInterval);
}

std::vector<network::PathProblem> OverlayFirewall::problems() const {
  std::vector<network::PathProblem> owned = blocks_;
  std::erase_if(owned, [](const network::PathProblem& block) { return !block.is_owned_chain; });
  return owned;
}

void OverlayFirewall::add_gate_reasons(HealthReport& report) const {
  if (checked_ != input_) report.pending.emplace_back("the firewall check has not run yet");
  for (const network::PathProblem& block : blocks_) {
    report.pending.push_back(block.description + "; " + block.remedy);
  }
}

}  // namespace muster::daemon
