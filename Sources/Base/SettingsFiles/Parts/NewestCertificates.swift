// NewestCertificates.swift - chooses between two nodes' copies of a certificate that all nodes use.
//
// Each machine may renew its own copy, so the copies are rarely the same. They are therefore no
// part of a FileSet. Instead, the newest valid certificate applies, together with its key.
//
// See       Docs/Internals/Secrets.md#the-files-of-the-nodes.

import OpenSSL
package import Primitives

extension FileParts {
    /// One place that names a certificate.
    private struct Use: Hashable {
        /// The table without its paths. It is nil for a single table, such as `[api]`.
        let table: PartEntry?
        let key: String
        /// A route may have several fallbacks.
        let index: Int
    }

    private struct Pair {
        let paths: [String]
        /// The certificate, and then its key.
        let contents: [[UInt8]]

        /// The start of its validity, or nil if it is not valid now.
        func start(at now: WallTime) -> WallTime? {
            let pem = String(decoding: self.contents[0], as: UTF8.self)
            // The check of the settings reports a file without a certificate.
            guard let info = try? CertificateInfo(pem: pem) else {
                return nil
            }
            return info.notBefore <= now && now < info.notAfter ? info.notBefore : nil
        }
    }

    /// - Parameter key: one that names a file.
    package static func isOfCertificate(key: String) -> Bool {
        key.hasSuffix(".certificate") || key.hasSuffix(".key")
    }

    private var certificates: [Use: Pair] {
        var found: [PartEntry?: [(key: String, path: String, content: [UInt8])]] = [:]
        for name in self.names {
            let part = self[name]
            for entry in part.entries {
                for (key, path) in entry.namedFiles where Self.isOfCertificate(key: key) {
                    let table = entry.kind == .table ? entry.shape : nil
                    found[table, default: []].append((key, path, part.files[path] ?? []))
                }
            }
        }
        var pairs: [Use: Pair] = [:]
        for (table, files) in found {
            let both = zip(
                files.filter { !$0.key.hasSuffix(".key") },
                files.filter { $0.key.hasSuffix(".key") }
            )
            for (index, (certificate, key)) in both.enumerated() {
                pairs[Use(table: table, key: certificate.key, index: index)] = Pair(
                    paths: [certificate.path, key.path],
                    contents: [certificate.content, key.content])
            }
        }
        return pairs
    }

    /// Takes each certificate that the other parts use in the same way, if it is valid and newer.
    ///
    /// - Parameter takesEqual: also takes one of the same age, which may have a corrected chain.
    package func withNewerCertificates(of other: FileParts, takesEqual: Bool, at now: WallTime)
        -> FileParts
    {
        var result = self
        let offered = other.certificates
        var seen: Set<[String]> = []
        let ordered = self.certificates.sorted {
            $0.value.paths.lexicographicallyPrecedes($1.value.paths)
        }
        for (use, own) in ordered {
            guard let new = offered[use], seen.insert(own.paths + new.paths).inserted,
                // A file that holds both cannot take two contents.
                own.paths[0] != own.paths[1] || new.paths[0] == new.paths[1],
                new.contents != own.contents, let start = new.start(at: now)
            else { continue }
            if let old = own.start(at: now), old > start || old == start && !takesEqual { continue }
            for (path, content) in zip(own.paths, new.contents) {
                result.replace(path, with: content)
            }
        }
        return result
    }
}
