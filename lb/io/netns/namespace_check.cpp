// The part of the preflight about the network namespaces of containers.

#include <cerrno>
#include <string>
#include <vector>

#include "lb/core/netns_choice.hpp"
#include "lb/io/driver_choice.hpp"
#include "lb/io/netns/client.hpp"

namespace muster::lb {
namespace {

constexpr const char* kStart = "systemctl enable --now muster-netns.socket";

/// The daemon may have fewer rights than who runs this, and then needs the helper.
PreflightResult about_helper(const Result<std::vector<netns::Answer>>& answer,
                             const std::string& socket) {
  if (answer) return {PreflightResult::Level::good, "muster-netns is reachable at " + socket};
  const bool own = netns::may_enter();
  std::string what = "cannot reach muster-netns at " + socket + ": " + answer.error().message();
  if (own)
    what += "; the helper is not required if the daemon has CAP_SYS_ADMIN, as this command does";
  return {own ? PreflightResult::Level::advice : PreflightResult::Level::missing, std::move(what),
          kStart};
}

PreflightResult about_folder(const netns::Answer& folder) {
  using netns::Verdict;
  if (folder.verdict == Verdict::good) return {PreflightResult::Level::good, folder.name};
  const std::string what = folder.name + ": " + std::string{to_string(folder.verdict)};
  if (folder.verdict == Verdict::no_folder) return {PreflightResult::Level::good, what};
  return {PreflightResult::Level::missing, what,
          "chown root " + folder.name + "; chmod go-w " + folder.name};
}

PreflightResult about_file(const std::string& folder, const netns::Choice::Refused& file) {
  return {PreflightResult::Level::advice,
          folder + "/" + file.name + " is ignored: " + std::string{to_string(file.verdict)}};
}

/// What the helper was told to look into has to be what the daemon is.
void compare_folders(const std::vector<netns::Answer>& found,
                     const std::vector<std::string>& folders,
                     std::vector<PreflightResult>& findings) {
  std::vector<std::string> theirs;
  for (const netns::Answer& answer : found) {
    if (answer.kind == netns::Answer::Kind::folder) theirs.push_back(answer.name);
  }
  if (theirs == folders) return;
  findings.push_back({PreflightResult::Level::advice,
                      "the directories that muster-netns scans differ from lb.namespace_folders",
                      "run `systemctl edit muster-netns.service` and list the same directories in "
                      "the same order"});
}

}  // namespace

std::vector<PreflightResult> check_namespaces(const std::vector<std::string>& folders,
                                              const std::string& socket) {
  std::vector<PreflightResult> findings;
  const auto helper = netns::ask_helper(socket);
  findings.push_back(about_helper(helper, socket));
  if (helper) compare_folders(*helper, folders, findings);
  const auto found =
      helper || !netns::may_enter() ? helper : netns::make_gate(folders, socket)->look();
  if (!found) return findings;
  for (const netns::Answer& answer : *found) {
    if (answer.kind == netns::Answer::Kind::folder) findings.push_back(about_folder(answer));
  }
  const netns::Choice choice = netns::choose(*found, {});
  for (const auto& file : choice.refused) {
    if (file.name.empty() || file.folder >= folders.size()) continue;
    findings.push_back(about_file(folders[file.folder], file));
  }
  findings.push_back({PreflightResult::Level::good,
                      std::to_string(choice.serve.size()) + " network namespaces found"});
  return findings;
}

}  // namespace muster::lb
