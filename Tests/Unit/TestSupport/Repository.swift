// Repository.swift - where tests find the files of this checkout.

package import Foundation

package enum Repository {
    /// The folder of `Package.swift`.
    package static let root = URL(fileURLWithPath: #filePath).resolvingSymlinksInPath()
        .deletingLastPathComponent().deletingLastPathComponent().deletingLastPathComponent()
        .deletingLastPathComponent()

    /// The absolute form of a path that starts at the root.
    package static func path(_ relative: String) -> String { self.url(relative).path }

    package static func url(_ relative: String) -> URL {
        self.root.appendingPathComponent(relative)
    }
}
