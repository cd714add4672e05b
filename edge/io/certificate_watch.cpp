#include "edge/io/certificate_watch.hpp"

#include <utility>

#include "base/io/state_file.hpp"
#include "metrics/instruments.hpp"

namespace muster::edge {
namespace {

constexpr std::size_t kMaxReportBytes = std::size_t{16} << 20;

struct ReportFiles {
  std::string text;
  bool is_missing = false;
  bool has_failed = false;
};

ReportFiles read_report_files(const std::filesystem::path& directory) {
  ReportFiles files;
  const auto bytes = read_file(directory / certs::kReportFile, kMaxReportBytes);
  if (bytes) files.text.assign(reinterpret_cast<const char*>(bytes->data()), bytes->size());
  files.is_missing = !bytes && bytes.error() == boost::system::errc::no_such_file_or_directory;
  std::error_code ignored;
  files.has_failed = std::filesystem::exists(directory / certs::kFailureFile, ignored);
  return files;
}

}  // namespace

CertificateWatch::CertificateWatch(boost::asio::any_io_executor control,
                                   boost::asio::thread_pool& disk, std::filesystem::path directory,
                                   prometheus::Registry& registry, std::function<void()> on_change)
    : read_job_{std::move(control)},
      disk_{disk},
      directory_{std::move(directory)},
      on_change_{std::move(on_change)},
      expiry_{metrics::gauge_family(
          registry, "muster_edge_certificate_ends_timestamp_seconds",
          "Expiry time of an ingress TLS certificate, in seconds since the Unix epoch")} {}

void CertificateWatch::refresh() {
  if (read_job_.is_running()) return;
  auto read = [directory = directory_] { return read_report_files(directory); };
  read_job_.start(disk_, std::move(read), [this](ReportFiles files) {
    is_missing_ = files.is_missing;
    has_failed_ = files.has_failed;
    update(std::move(files.text));
  });
}

void CertificateWatch::update(std::string text) {
  if (text == text_) return;
  auto report = certs::read_report(text);
  if (!report) return;
  text_ = std::move(text);
  report_ = std::move(report);
  for (prometheus::Gauge* const gauge : std::exchange(gauges_, {})) expiry_.Remove(gauge);
  for (const certs::Report::Certificate& one : report_->certificates) {
    gauges_.push_back(&expiry_.Add({{"file", one.file}}));
    gauges_.back()->Set(static_cast<double>(one.not_after));
  }
  on_change_();
}

}  // namespace muster::edge
