// BouncePath.swift - judges whether the listeners accept bounces and complaints from the Internet.
//
// Problem   an MX record can be correct while the port behind it refuses every report. Nothing else
//           shows that fault: the complaint rate stays at zero, and nobody is suppressed.
// Example   port 25 expects a load balancer's PROXY header. An MX record that names a node then
//           loses all reports, and one that names the load balancer works.
// Rule      a fault is an error only if a listener on port 25 shows it. Otherwise NAT or a local
//           proxy may pass the connections on, so the fault is a warning.

import Primitives
package import Settings

package struct BouncePath: Sendable {
    struct Fault: Sendable {
        let text: String
        let advice: String
        let level: DNSPlan.Level
    }

    /// Why a server that connects to a node is refused.
    private(set) var faultAtNode: Fault?
    /// Why a server that connects to another host, such as a load balancer, is refused.
    private(set) var faultAtBalancer: Fault?
    /// The nodes close the connections that do not come through a load balancer.
    private(set) var needsBalancer = false

    package init(_ listeners: [Settings.Listener]) {
        let reachable = listeners.filter {
            $0.proxyProtocol || IPAddress($0.address.host)?.isLoopback != true
        }
        let usual = reachable.filter { $0.address.port == 25 }
        let level: DNSPlan.Level = usual.isEmpty ? .warning : .error
        let closed = Fault(
            text: "no listener accepts bounces and complaints from other servers",
            advice: usual.isEmpty
                ? "unless a proxy on the node listens on port 25, add a [[listener]] with the "
                    + "address 0.0.0.0:25"
                : "give the listener on port 25 mode = \"relay\", and no implicit TLS",
            level: level)
        let direct = (usual.isEmpty ? reachable : usual).filter { !$0.proxyProtocol }
        self.needsBalancer = direct.isEmpty && !reachable.isEmpty
        if !reachable.contains(where: Self.acceptsStrangers) { self.faultAtBalancer = closed }
        guard !direct.contains(where: Self.acceptsStrangers) else { return }
        let balanced = Fault(
            text: "the nodes accept bounces and complaints only with a PROXY header",
            advice: "publish an MX record that names your load balancer", level: level)
        let both = Fault(
            text: closed.text, advice: "\(closed.advice); then \(balanced.advice)", level: level)
        self.faultAtNode =
            !self.needsBalancer ? closed : self.faultAtBalancer == nil ? balanced : both
    }

    private static func acceptsStrangers(_ listener: Settings.Listener) -> Bool {
        listener.mode == .relay && listener.tls != .implicit
    }
}
