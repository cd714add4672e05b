#pragma once

#include <filesystem>
#include <functional>
#include <optional>
#include <string>

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/thread_pool.hpp>
#include <prometheus/family.h>
#include <prometheus/gauge.h>
#include <prometheus/registry.h>

#include "base/io/background_job.hpp"
#include "edge/io/certs/report.hpp"

namespace muster::edge {

/// Watches the report of muster-edge-certs, without reading any private key. Use it on the control
/// thread only; it reads files on `disk`.
class CertificateWatch {
 public:
  /// Calls `on_change` whenever report() changes.
  CertificateWatch(boost::asio::any_io_executor control, boost::asio::thread_pool& disk,
                   std::filesystem::path directory, prometheus::Registry& registry,
                   std::function<void()> on_change);

  /// Rereads the report asynchronously.
  void refresh();
  /// Returns nothing until muster-edge-certs has run.
  const std::optional<certs::Report>& report() const noexcept { return report_; }
  /// Returns true if the latest report listed certificates, and its file no longer exists.
  bool has_lost_certificates() const noexcept {
    return is_missing_ && report_ && !report_->certificates.empty();
  }
  bool has_failed_installation() const noexcept { return has_failed_; }

 private:
  void update(std::string text);

  BackgroundJob read_job_;
  boost::asio::thread_pool& disk_;
  const std::filesystem::path directory_;
  std::function<void()> on_change_;
  bool is_missing_ = false;
  bool has_failed_ = false;
  std::string text_;
  std::optional<certs::Report> report_;
  prometheus::Family<prometheus::Gauge>& expiry_;
  std::vector<prometheus::Gauge*> gauges_;
};

}  // namespace muster::edge
