#include "edge/io/certificate_watch.hpp"

#include <utility>

#include <boost/asio/post.hpp>

#include "base/io/state_file.hpp"

namespace muster::edge {
namespace {

constexpr std::size_t kLargestReport = std::size_t{16} << 20;

}  // namespace

CertificateWatch::CertificateWatch(boost::asio::any_io_executor control,
                                   boost::asio::thread_pool& disk, std::filesystem::path folder,
                                   prometheus::Registry& registry, std::function<void()> on_news)
    : control_{std::move(control)},
      disk_{disk},
      folder_{std::move(folder)},
      on_news_{std::move(on_news)},
      ends_{prometheus::BuildGauge()
                .Name("muster_edge_certificate_ends_timestamp_seconds")
                .Help("Expiry time of an ingress TLS certificate, in seconds since the Unix epoch")
                .Register(registry)} {}

void CertificateWatch::look() {
  if (std::exchange(looking_, true)) return;
  boost::asio::post(disk_, [this, file = folder_ / certs::kReportFile] {
    const auto octets = read_file(file, kLargestReport);
    std::string text;
    if (octets) text.assign(reinterpret_cast<const char*>(octets->data()), octets->size());
    boost::asio::post(control_, [this, text = std::move(text)]() mutable {
      looking_ = false;
      take(std::move(text));
    });
  });
}

void CertificateWatch::take(std::string text) {
  if (text == text_) return;
  auto report = certs::read_report(text);
  if (!report) return;
  text_ = std::move(text);
  report_ = std::move(report);
  for (prometheus::Gauge* const gauge : std::exchange(gauges_, {})) ends_.Remove(gauge);
  for (const certs::Report::Certificate& one : report_->certificates) {
    gauges_.push_back(&ends_.Add({{"file", one.file}}));
    gauges_.back()->Set(static_cast<double>(one.ends));
  }
  on_news_();
}

}  // namespace muster::edge
