// SubjectAccess.swift - whose subjects a caller may read, and so search by.
//
// Rule      a subject is content. Whoever may not read a message gets no subject of it.

package enum SubjectAccess: Hashable, Sendable {
    case noMail
    /// Mail that has come with a test key.
    case testMail
    case allMail

    package func includes(isTest: Bool) -> Bool { self == .allMail || self == .testMail && isTest }
}
