// WebPath.swift - decides how a node reaches a web server: directly, or through the web proxy.
//
// A company's firewall may let HTTPS out only through a proxy, which cannot reach internal servers.
// The node therefore looks the host up first, and connects to an internal address directly. For any
// other host, the proxy gets the name, because its rules list names, and because the node's DNS may
// not know outside names. But if the caller checks addresses, the proxy gets the checked address.
// Otherwise a customer's name could give the proxy an internal address.

import NIOCore
package import Primitives

package struct WebPath: Sendable {
    package typealias AddressCheck = @Sendable (IPAddress) -> Bool

    private static let addressesMax = 6

    /// An address, or a name for the proxy.
    private let host: String
    private let proxy: WebProxy?
    /// Removes the server's addresses from the DNS cache.
    private(set) var forget: @Sendable () -> Void = {}

    /// Returns the paths in the order to try. There is none if `permits` forbids every address.
    package static func all(
        to host: String, isSecure: Bool, where permits: AddressCheck? = nil,
        forget: @escaping @Sendable () -> Void,
        lookUp: (@escaping @Sendable (AddressAnswer) -> Void) -> Void
    ) async throws(HTTPFailure) -> [WebPath] {
        let hasProxy = isSecure && WebProxy.serves(host)
        var addresses = IPAddress(host).map { [$0] } ?? []
        var failure: String?
        if addresses.isEmpty {
            let answer: AddressAnswer = await withCheckedContinuation { waiter in
                lookUp { waiter.resume(returning: $0) }
            }
            switch answer {
            case .addresses(let all, _): addresses = all
            case .noDomain, .noRecords: failure = "\(host) has no address"
            case .failed(let fault): failure = "address of \(host): \(fault.reason)"
            }
        }
        if hasProxy, permits == nil, addresses.allSatisfy(WebProxy.serves) {
            return [WebPath(host: host, proxy: try WebProxy())]
        }
        if let failure { throw HTTPFailure(failure, kind: .unreachable) }
        if let permits { addresses = addresses.filter(permits) }
        return try Resolver.alternatingFamilies(addresses, limit: Self.addressesMax).map {
            address throws(HTTPFailure) in
            WebPath(
                host: "\(address)",
                proxy: hasProxy && WebProxy.serves(address) ? try WebProxy() : nil, forget: forget)
        }
    }

    func connect(
        port: Int, timeout: Duration, on loop: any EventLoop,
        initializer: @escaping ChannelSetup
    ) -> EventLoopFuture<any Channel> {
        self.proxy?.connect(
            to: self.host, port: port, timeout: timeout, on: loop, initializer: initializer)
            ?? Dialer.connect(
                toHost: self.host, port: port, timeout: timeout, on: loop, initializer: initializer)
    }
}
