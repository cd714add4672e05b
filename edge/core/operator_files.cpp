#include "edge/core/operator_files.hpp"

#include <algorithm>
#include <iterator>

#include "edge/core/listeners.hpp"
#include "edge/core/rule_files.hpp"

namespace muster::edge {
namespace {

/// Returns a comment that changes with the content of the files that `files` refer to. In the
/// configuration, it causes the reload that such a change needs.
std::string references_comment(const AdditionFiles& files, const References& references) {
  std::string contents;
  for (const auto& [name, text] : files) {
    for (const std::string& path : referenced_files(text)) {
      if (references.contains(path)) contents += references.at(path).content + '\n';
    }
  }
  return contents.empty() ? contents : "  # Referenced files: " + digest(contents) + '\n';
}

}  // namespace

std::ptrdiff_t count_closed(const AdditionFiles& files) {
  return std::ranges::count(files, kClosedRules, &AdditionFiles::value_type::second);
}

void OperatorFiles::restore(AdditionFiles active, AdditionFiles loaded) {
  versions_.active = std::move(active);
  versions_.loaded = std::move(loaded);
}

bool OperatorFiles::record_read(FileVersions versions) {
  versions_.current = std::move(versions.current);
  versions_.unreadable = std::move(versions.unreadable);
  versions_.haproxy_running = versions.haproxy_running;
  if (!versions.haproxy_running) versions_.is_loaded_unknown = false;  // it will load known files
  const std::string references_before = references_comment(versions_.active, versions_.references);
  versions_.references = std::move(versions.references);
  return references_comment(versions_.active, versions_.references) != references_before;
}

bool OperatorFiles::record_loaded() {
  versions_.is_loaded_unknown = false;
  return std::exchange(versions_.loaded, written_) != written_;
}

void OperatorFiles::apply_to(MainSettings& settings,
                             const std::map<std::string, std::string>& rejected) {
  for (const auto& [name, text] : versions_.active) {
    std::ranges::move(read_listeners(text, name), std::back_inserter(settings.node_listeners));
    for (const std::string& path : referenced_files(text)) {
      active_references_[path] = versions_.references[path];
    }
  }
  const auto render = [this](const AdditionFiles& files) {
    Additions additions = additions_of(files);
    additions.global += references_comment(files, active_references_);
    return additions;
  };
  settings.additions = render(versions_.active);
  AdditionFiles retained = versions_.active;
  for (const auto& [name, text] : versions_.loaded) {
    if (rejected.contains(name) && text != kClosedRules) retained.emplace(name, text);
  }
  settings.retained_additions.reset();
  if (retained != versions_.active) settings.retained_additions = render(retained);
}

}  // namespace muster::edge
