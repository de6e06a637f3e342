// PreviousRelease.swift - the oldest release that works beside this one.
//
// Why       two releases can have the same feature level, and so the same Hello. Only the version
//           in a node's inventory tells them apart.

enum PreviousRelease {
    private static let series = [0, 6]

    static var text: String { (Self.series + [0]).map(String.init).joined(separator: ".") }

    static func isNewer(than version: String) -> Bool {
        version.split(separator: ".").prefix(2).compactMap { Int($0) }
            .lexicographicallyPrecedes(Self.series)
    }
}
