#include "dev/apps/app_files.hpp"

#include <algorithm>
#include <cstdio>
#include <filesystem>

#include "base/io/state_file.hpp"
#include "base/shown_text.hpp"
#include "base/text.hpp"
#include "dev/apps/label_check.hpp"

namespace muster::dev {

namespace {

AppFile load_file(const std::string& file, bool stand_ins = false) {
  auto parsed = parse_apps(read_file(file), stand_ins);
  if (!parsed) {
    throw UsageError{file + ": " + parsed.error().where + ": " + parsed.error().what};
  }
  return std::move(*parsed);
}

/// Appends `more` to `apps`. Throws UsageError if an app ID is already in use.
void add_apps(std::vector<App> new_apps, const std::string& file, std::vector<App>& apps) {
  for (App& app : new_apps) {
    if (std::ranges::find(apps, app.id, &App::id) != apps.end()) {
      throw UsageError{file + ": app " + app.id + " is defined twice"};
    }
    apps.push_back(std::move(app));
  }
}

/// Prints the app's summary, its VIPs and its label errors. Returns true if it has no such error.
bool print_checked_app(const App& app) {
  std::fputs(describe(app).c_str(), stdout);
  const LabelReport labels = check_labels(app);
  for (const std::string& vip : labels.vips) std::printf("  VIP %s\n", vip.c_str());
  for (const std::string& note : labels.notes) std::printf("  note: %s\n", printable(note).c_str());
  for (const std::string& error : labels.errors) {
    std::printf("  error: %s\n", printable(error).c_str());
  }
  return labels.errors.empty();
}

}  // namespace

void print_usage_error(const UsageError& error) {
  std::fprintf(stderr, "muster-dev: %s\n", printable(error.what()).c_str());
}

std::string read_file(const std::string& path) {
  std::error_code ignored;
  if (std::filesystem::is_directory(path, ignored))
    throw UsageError{path + ": expected a file, got a directory"};
  auto text = read_text(path);
  if (!text) throw UsageError{path + ": cannot read the file"};
  return *std::move(text);
}

std::vector<App> load_apps(const std::vector<std::string>& files, bool stand_ins) {
  std::vector<App> apps;
  for (const std::string& file : files) {
    AppFile parsed = load_file(file, stand_ins);
    for (const std::string& notice : merge_similar_notices(parsed.notices)) {
      std::fprintf(stderr, "muster-dev: note: %s: %s\n", file.c_str(), printable(notice).c_str());
    }
    for (const std::string& warning : merge_similar_notices(parsed.warnings)) {
      std::fprintf(stderr, "muster-dev: warning: %s: %s\n", file.c_str(),
                   printable(warning).c_str());
    }
    add_apps(std::move(parsed.apps), file, apps);
  }
  return apps;
}

int check_files(const std::vector<std::string>& files) {
  std::vector<App> apps;
  int status = 0;
  for (const std::string& file : files) {
    try {
      AppFile parsed = load_file(file);
      std::printf("%s: %s\n", file.c_str(), plural(parsed.apps.size(), "app").c_str());
      for (const App& app : parsed.apps) {
        if (!print_checked_app(app) && status == 0) status = 3;
      }
      for (const std::string& notice : merge_similar_notices(parsed.notices)) {
        std::printf("note: %s\n", printable(notice).c_str());
      }
      for (const std::string& warning : merge_similar_notices(parsed.warnings)) {
        std::printf("warning: %s\n", printable(warning).c_str());
      }
      add_apps(std::move(parsed.apps), file, apps);
    } catch (const UsageError& error) {
      std::fflush(stdout);
      print_usage_error(error);
      status = 2;
    }
  }
  return status;
}

}  // namespace muster::dev
