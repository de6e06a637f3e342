// StatedTime+Request.swift - reads a time in an HTTP request.

package import API
package import Primitives
package import Settings

extension StatedTime {
    /// Reads a request's member or parameter; nil if it is absent.
    package static func read(
        _ text: String?, named name: String, at now: WallTime
    ) throws(APIError) -> WallTime? {
        guard let text else { return nil }
        guard let stated = Self(text) else {
            let quoted = String(text.unicodeScalars.prefix(200)).debugDescription
            throw .invalid("\(name) takes \(Self.form), not \(quoted)")
        }
        return stated.time(at: now)
    }
}
