// What the operator changes while muster runs: certificates, and lines of his own for HAProxy.

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <spdlog/spdlog.h>
#include <utility>

#include <boost/asio/post.hpp>

#include "edge/core/additions.hpp"
#include "edge/io/edge.hpp"
#include "edge/io/trial.hpp"

namespace muster::edge {
namespace {

namespace asio = boost::asio;
namespace fs = std::filesystem;

constexpr std::uintmax_t kMaxAddition = std::uintmax_t{1} << 20;

AdditionFiles read_additions(const fs::path& folder) {
  AdditionFiles files;
  std::error_code ignored;
  for (const auto& entry : fs::directory_iterator{folder, ignored}) {
    const bool ours = entry.path().extension() == ".cfg" && entry.is_regular_file(ignored);
    if (!ours || entry.file_size(ignored) > kMaxAddition) continue;
    std::ifstream file{entry.path(), std::ios::binary};
    files.emplace(entry.path().filename().string(),
                  std::string{std::istreambuf_iterator<char>{file}, {}});
  }
  return files;
}

/// Empty: HAProxy would start with them.
std::string complaint_about(const AdditionFiles& files, MainSettings settings) {
  settings.additions = additions_of(files);
  const ProgramResult tried = try_text(settings.folder, without_tls(main_text(settings, {}, {})));
  return tried.status == 0 ? std::string{} : first_alert(tried.output);
}

bool all_in(const std::map<std::string, std::string>& some,
            const std::map<std::string, std::string>& others) {
  return std::ranges::all_of(some, [&](const auto& one) { return others.contains(one.first); });
}

}  // namespace

/// The good ones of the operator's files count, each for itself.
Edge::Tried Edge::try_additions(AdditionFiles files, const EdgeOptions& options) {
  Tried out;
  std::erase_if(files, [&](const auto& file) {
    std::string rejection = beyond_reach(file.second, options.reach);
    if (rejection.empty()) return false;
    out.refused.emplace(file.first, std::move(rejection));
    return true;
  });
  const MainSettings& settings = options.settings;
  if (files.empty() || complaint_about(files, settings).empty()) {
    out.good = std::move(files);
    return out;
  }
  // One may need what another has: those that are refused get another turn while any is taken.
  for (std::size_t before = files.size() + 1; out.good.size() != before;) {
    before = out.good.size();
    for (const auto& [name, text] : files) {
      if (out.good.contains(name)) continue;
      AdditionFiles more = out.good;
      more.emplace(name, text);
      const std::string rejection = complaint_about(more, settings);
      if (rejection.empty()) {
        out.good = std::move(more);
        out.refused.erase(name);
      } else {
        out.refused[name] = rejection;
      }
    }
  }
  return out;
}

void Edge::check_settings() {
  if (checking_settings_ || Clock::now() < next_settings_) return;
  checking_settings_ = true;
  const bool again = !status_.refused_files.empty() && Clock::now() >= next_trial_;
  if (again) next_trial_ = Clock::now() + options_.try_refused;
  asio::post(disk_, [this, again, options = options_, known = additions_,
                     refused = status_.refused_files] {
    std::error_code ignored;
    const bool tls = fs::file_size(options.crt_list, ignored) > 0 && !ignored;
    AdditionFiles files = read_additions(options.additions);
    std::optional<Tried> tried;
    const bool changed = !known || files != *known;
    if (changed || again) tried = try_additions(files, options);
    // HAProxy may have been too slow to say anything: what counts stays.
    if (!changed && again && !all_in(tried->refused, refused)) tried.reset();
    asio::post(control_, [this, tls, files = std::move(files), tried = std::move(tried)]() mutable {
      apply_settings(tls, std::move(files), std::move(tried));
    });
  });
}

void Edge::apply_settings(bool tls, AdditionFiles files, std::optional<Tried> tried) {
  checking_settings_ = false;
  next_settings_ = Clock::now() + options_.check_settings;
  MainSettings settings = proxy_.settings();
  settings.crt_list = tls ? options_.crt_list : std::string{};
  if (tried) {
    settings.additions = additions_of(tried->good);
    next_trial_ = Clock::now() + options_.try_refused;
    const auto before = std::exchange(status_.refused_files, std::move(tried->refused));
    for (const auto& [name, why] : status_.refused_files) {
      const auto known = before.find(name);
      if (known != before.end() && known->second == why) continue;
      spdlog::warn("edge: ignoring {}/{}: {}", options_.additions, name, why);
    }
  }
  additions_ = std::move(files);
  proxy_.set_settings(std::move(settings));
  timer_.cancel();
}

}  // namespace muster::edge
