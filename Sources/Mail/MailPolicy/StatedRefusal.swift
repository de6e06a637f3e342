// StatedRefusal.swift - completes a reply that the settings state in part.

package import SMTP
package import Settings

extension Reply {
    /// The code is 550 and the status x.7.1, unless `stated` has others.
    ///
    /// - Parameter text: for a reply that states none.
    package init(_ stated: StatedReply?, or text: String) {
        let (code, status) = (stated?.code ?? 550, stated?.status ?? [7, 1])
        self.init(
            UInt16(code), EnhancedCode(UInt8(code / 100), UInt16(status[0]), UInt16(status[1])),
            stated.flatMap { $0.text.isEmpty ? nil : $0.text } ?? text)
    }
}
