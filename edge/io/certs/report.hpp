#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "edge/io/certs/selection.hpp"

namespace muster::edge::certs {

/// The certificate summary for the daemon, which reads no keys. It is stored next to the crt-list.
struct Report {
  struct Certificate {
    std::string file;
    std::vector<std::string> hosts;
    std::int64_t not_before = 0;  // Unix time
    std::int64_t not_after = 0;
    bool is_verified = false;  // false in the report of an earlier release
    // As in ValidCertificate.
    std::string verify_error = {};
    std::string replaced_file = {};
    std::int64_t replaced_until = 0;
  };
  std::vector<Certificate> certificates;
  std::vector<Certificate> expired;  // these are among `rejected`
  std::vector<RejectedFile> rejected;
  std::vector<RejectedFile> unused;
  /// The file names that an SSL_CERT label can refer to.
  std::set<std::string> copies;
};

inline constexpr std::string_view kReportFile = "certificates.json";
/// Exists while the latest installation has failed. It is empty, so that a full disk can hold it.
inline constexpr std::string_view kFailureFile = "failed";
inline constexpr std::string_view kListFile = "crt-list";
/// The directory of the installed copies. A copy has its source's name, with '_' for '/'.
inline constexpr std::string_view kCopiesDirectory = "certificates";

/// `copies` lists the names of all installed copies.
std::string report_text(const Selection& selection, const std::vector<std::string>& copies);
std::optional<Report> read_report(std::string_view text);

}  // namespace muster::edge::certs
