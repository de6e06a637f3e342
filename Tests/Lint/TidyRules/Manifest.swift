// Manifest.swift - the targets of Package.swift, as `swift package dump-package` prints them.

import Foundation

package struct Manifest {
    struct Target {
        var name: String
        /// From the root.
        var path: String
        /// `regular`, `executable`, `test`, `system` or `plugin`.
        var type = "regular"
        /// Its dependencies in this package.
        var targets: Set<String> = []
        /// Its dependencies in other packages.
        var products: Set<String> = []
    }

    let targets: [Target]

    /// The C modules.
    var systemModules: Set<String> {
        Set(self.targets.filter { $0.path.hasPrefix("Sources/System/") }.map(\.name))
    }

    func target(of path: String) -> Target? {
        self.targets.first { path.hasPrefix($0.path + "/") }
    }
}

extension Manifest {
    package init(json: String) throws {
        let dump = try JSONSerialization.jsonObject(with: Data(json.utf8)) as? [String: Any]
        let targets = dump?["targets"] as? [[String: Any]] ?? []
        self.targets = targets.map { target in
            let dependencies = target["dependencies"] as? [[String: [Any]]] ?? []
            func names(_ kind: String) -> Set<String> {
                Set(dependencies.compactMap { $0[kind]?.first as? String })
            }
            return Target(
                name: target["name"] as? String ?? "", path: target["path"] as? String ?? "",
                type: target["type"] as? String ?? "",
                targets: names("byName").union(names("target")), products: names("product"))
        }
    }
}
