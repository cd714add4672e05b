// Asio's TLS layer, separate from libraries.cpp so that only its users need OpenSSL.

#include <boost/asio/ssl/impl/src.hpp>
