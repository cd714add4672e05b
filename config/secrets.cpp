#include "config/secrets.hpp"

#include <sys/stat.h>
#include <unistd.h>
#include <utility>

#include "base/io/http/secret.hpp"
#include "base/io/users.hpp"
#include "config/config.hpp"
#include "host/sandbox.hpp"

namespace muster::config {
namespace {

/// Returns the commands that hide the file from other users and keep it readable for the daemon.
std::string permission_fix(const std::filesystem::path& file) {
  struct stat status {};
  (void)::stat(file.c_str(), &status);
  const auto service_user = ::geteuid() == 0 ? find_user("muster") : std::nullopt;
  const bool daemon_owns_file =
      service_user ? status.st_uid == service_user->id || status.st_gid == service_user->group
                   : status.st_uid == ::geteuid() || status.st_gid == ::getegid();
  return daemon_owns_file ? "chmod 640" : "chown root:muster and chmod 640";
}

}  // namespace

bool is_private(const std::filesystem::path& file) {
  using std::filesystem::perms;
  std::error_code error;
  const auto mode = std::filesystem::status(file, error).permissions();
  const auto others = perms::others_all | perms::group_write;
  return !error && (mode & others) == perms::none;
}

void require_private(const std::filesystem::path& file, std::string_view key) {
  const std::string context = file.string() + ": " + std::string{key} + ": ";
  const bool readable = ::access(file.c_str(), R_OK) == 0;
  const std::string denial = host::own_sandbox_denial(file, host::PathAccess::read);
  if (!denial.empty()) throw ConfigError{context + denial};
  std::error_code error;
  if (!std::filesystem::exists(file, error) && !error) {
    throw Unavailable{context + "the file does not exist; create it or correct the path"};
  }
  if (!readable) {
    throw Unavailable{
        context +
        "the current user cannot read the file; fix it with chown root:muster and chmod 640"};
  }
  if (is_private(file)) return;
  throw ConfigError{context +
                    "the file contains a secret, but other users can access it; fix it with " +
                    permission_fix(file)};
}

std::string load_secret(const std::filesystem::path& file, std::string_view key) {
  if (file.empty()) return {};
  require_private(file, key);
  auto secret = http::read_secret(file);
  if (secret) return *std::move(secret);
  throw ConfigError{file.string() + ": " + std::string{key} + ": " + secret.error()};
}

http::Access with_secrets(http::Access access, const std::string& key_prefix) {
  access.basic_secret = load_secret(access.secret_file, key_prefix + "password_file");
  access.bearer_token = load_secret(access.token_file, key_prefix + "token_file");
  if (!access.key_file.empty()) require_private(access.key_file, key_prefix + "key_file");
  return access;
}

}  // namespace muster::config
