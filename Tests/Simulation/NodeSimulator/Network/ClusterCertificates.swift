// ClusterCertificates.swift - an authority and certificates for the nodes of every simulation.
//
// Files     in a temporary directory of this process: the product reads them there.
// Clock     OpenSSL looks at the real one.

import Foundation
import OpenSSL
import Primitives
import Settings

package struct ClusterCertificates: Sendable {
    private let directory: String

    /// - Parameter names: of the nodes.
    package init(_ names: [String]) throws {
        self.directory =
            FileManager.default.temporaryDirectory.path + "/simulation-\(getpid())"
        try FileManager.default.createDirectory(
            atPath: self.directory, withIntermediateDirectories: true)
        let now = WallTime(milliseconds: Int64(Date().timeIntervalSince1970 * 1000))
        let validity = CertificateAuthority.Validity.years(1, from: now)
        let authority = try CertificateAuthority.make(name: "simulation", validity: validity)
        try self.write("ca.pem", authority.certificate)
        for name in names {
            let issued = try CertificateAuthority.issue(
                by: authority, name: name, hosts: [name], validity: validity)
            try self.write("\(name).pem", issued.certificate)
            try self.write("\(name).key", issued.key)
        }
    }

    private func write(_ name: String, _ text: String) throws {
        try text.write(toFile: "\(self.directory)/\(name)", atomically: true, encoding: .utf8)
    }

    func use(for name: String, in cluster: inout Settings.Cluster) {
        cluster.ca = "\(self.directory)/ca.pem"
        cluster.certificate = "\(self.directory)/\(name).pem"
        cluster.key = "\(self.directory)/\(name).key"
    }

    package func remove() throws { try FileManager.default.removeItem(atPath: self.directory) }
}
