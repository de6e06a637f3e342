// Resolver+Web.swift - the addresses at which an HTTPClient tries a host of the settings.

package import NIOCore
package import Primitives

extension Resolver {
    /// Takes turns, so that neither the limit nor a timeout leaves a family out (RFC 8305 §4).
    /// IPv4 is first, because broken IPv6 is the commoner fault.
    package static func alternatingFamilies(_ all: [IPAddress], limit: Int) -> [IPAddress] {
        let v4 = all.filter(\.isV4)
        let v6 = all.filter { !$0.isV4 }
        var result: [IPAddress] = []
        for index in 0..<max(v4.count, v6.count) {
            if index < v4.count { result.append(v4[index]) }
            if index < v6.count { result.append(v6[index]) }
        }
        return Array(result.prefix(limit))
    }

    /// - Parameters:
    ///   - isAbsolute: the host was written with a final dot, so the search list does not apply.
    ///   - isForeign: others have named the host, so the hosts file does not apply either.
    package func webPaths(
        to host: String, isSecure: Bool, isAbsolute: Bool = false, isForeign: Bool = false,
        on loop: any EventLoop, where permits: WebPath.AddressCheck? = nil
    ) async throws(HTTPFailure) -> [WebPath] {
        let forget: @Sendable () -> Void = { self.forget(host: host) }
        return try await WebPath.all(to: host, isSecure: isSecure, where: permits, forget: forget) {
            answer in
            if isForeign {
                self.addresses(host, ipv6: true, on: loop, answer)
            } else {
                self.host(isAbsolute ? host + "." : host, ipv6: true, on: loop, answer)
            }
        }
    }
}
