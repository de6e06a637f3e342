// SiteObserver.swift - what `posthouse why` needs to know from Delivery about a site.

package import Networking

/// What the node asks of Delivery. Called from any thread; answers once, on any thread.
package protocol SiteObserver: AnyObject, Sendable {
    func exchangers(of domain: String, _ answer: @escaping @Sendable (MXAnswer) -> Void)
    func uses(of site: String, _ answer: @escaping @Sendable ([SourceUse]) -> Void)
}

/// What one node sends to a site from one source address.
package struct SourceUse: Equatable, Sendable {
    /// As `PaceKey.source`.
    package var source: String
    /// Open now, and allowed to this node.
    package var connections: UInt32
    package var share: UInt32
    /// Messages per hour that the site has accepted in the last minute.
    package var hourly: UInt32

    package init(source: String, connections: UInt32, share: UInt32, hourly: UInt32) {
        self.source = source
        self.connections = connections
        self.share = share
        self.hourly = hourly
    }
}
