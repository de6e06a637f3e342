// Version.swift - what `posthouse version` says.

package enum Version {
    /// Semantic version of this source.
    package static let text = "0.8.0"
    /// The only other release that works beside this one.
    package static let previous = "0.7.0"
    /// Whether the code that handles mail was compiled with optimization.
    package static let isOptimized: Bool = !_isDebugAssertConfiguration()
    /// The log and `doctor` show this warning unless `isOptimized`.
    package static let unoptimizedWarning: (what: String, remedy: String) = (
        "this program is unoptimized, and needs several times the usual CPU time",
        "for production or measurements, install the package or run Deploy/swift program"
    )
    /// The header field in which each HTTP answer of a node has `text`.
    package static let fieldName = "Posthouse-Version"
}
