#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "edge/io/certs/choice.hpp"

namespace muster::edge::certs {

/// The certificate summary for the daemon, which reads no keys. It is stored next to the crt-list.
struct Report {
  struct Certificate {
    std::string file;
    std::vector<std::string> hosts;
    std::int64_t begins = 0;  // Unix time
    std::int64_t ends = 0;
  };
  std::vector<Certificate> certificates;
  std::vector<Refused> refused;
  /// The file names that an SSL_CERT label can refer to.
  std::set<std::string> copies;
};

inline constexpr std::string_view kReportFile = "certificates.json";
inline constexpr std::string_view kListFile = "crt-list";
/// The directory of the installed copies. A copy has its source's name, with '_' for '/'.
inline constexpr std::string_view kCopiesFolder = "certificates";

/// `copies` lists the names of all installed copies.
std::string report_text(const Choice& choice, const std::vector<std::string>& copies);
std::optional<Report> read_report(std::string_view text);

}  // namespace muster::edge::certs
