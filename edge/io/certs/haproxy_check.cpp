#include "edge/io/certs/haproxy_check.hpp"

#include <set>
#include <span>
#include <system_error>

#include "base/io/process.hpp"
#include "base/io/unsynced_file.hpp"

namespace muster::edge::certs {
namespace {

namespace fs = std::filesystem;

constexpr Duration kCheckTimeout{60'000};

/// Returns true only if HAProxy ran and rejected the certificates.
bool haproxy_rejects(std::span<const ValidCertificate> certificates, const fs::path& directory) {
  const auto write = [&](const std::string& name, const std::string& text) {
    return write_unsynced(directory / name, text).has_value();
  };
  std::string list;
  for (std::size_t i = 0; i < certificates.size(); ++i) {
    const std::string name = std::to_string(i) + ".pem";
    if (!write(name, certificates[i].pem)) return false;
    list += (directory / name).string() + '\n';
  }
  const std::string config =
      "global\n  tune.ssl.default-dh-param 2048\nfrontend check\n  timeout client 1s\n"
      "  bind abns@check ssl crt-list " +
      (directory / "list").string() + '\n';
  if (!write("list", list) || !write("check.cfg", config)) return false;
  const std::string file = (directory / "check.cfg").string();
  const auto result = run_program({"haproxy", "-c", "-f", file}, {.timeout = kCheckTimeout});
  return result && result->status > 0;
}

void find_rejected(std::span<const ValidCertificate> certificates, const fs::path& directory,
                   std::set<std::string>& rejected_names) {
  if (certificates.empty() || !haproxy_rejects(certificates, directory)) return;
  if (certificates.size() == 1) {
    rejected_names.insert(certificates.front().file);
    return;
  }
  const std::size_t middle = certificates.size() / 2;
  find_rejected(certificates.first(middle), directory, rejected_names);
  find_rejected(certificates.subspan(middle), directory, rejected_names);
}

}  // namespace

void exclude_rejected_by_haproxy(Selection& selection, const fs::path& state) {
  if (selection.served.empty()) return;
  const fs::path directory = state / "check";
  std::error_code error;
  fs::create_directories(directory, error);
  if (!error) fs::permissions(directory, fs::perms::owner_all, error);  // for the private keys
  if (error) return;
  // If HAProxy rejects even a fresh certificate, the certificates are not the cause.
  const ValidCertificate control{.file = {}, .pem = make_placeholder_certificate(), .hosts = {}};
  std::set<std::string> rejected_names;
  if (!haproxy_rejects({&control, 1}, directory))
    find_rejected(selection.served, directory, rejected_names);
  fs::remove_all(directory, error);
  std::erase_if(selection.served,
                [&](const ValidCertificate& one) { return rejected_names.contains(one.file); });
  for (const std::string& file : rejected_names) {
    selection.rejected.push_back({file, "HAProxy cannot load the certificate"});
  }
}

}  // namespace muster::edge::certs
