// CSVAnswers.swift - a list as CSV, for a client that asks for that.

package import API
import HTTPTypes
import Hummingbird
package import HummingbirdCore
import NIOCore

extension Call {
    package var wantsCSV: Bool { self.headers[.accept]?.lowercased().hasPrefix("text/csv") == true }
}

extension Response {
    /// - Parameter next: the cursor of the next page, if there is one.
    package init(csv events: [EventDocument], next: String?) {
        let text = ByteBuffer(string: MailCSV.eventHeader + MailCSV.lines(events))
        self.init(.ok, type: MailCSV.mediaType, ResponseBody(byteBuffer: text))
        self.headers[named: "Posthouse-Next"] = next
    }
}
