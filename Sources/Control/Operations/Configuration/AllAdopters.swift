// AllAdopters.swift - the features whose files `config adopt` moves into the cluster.

extension OperatorService {
    /// `any`: the list has one type for each feature.
    var adopters: [any Adopter] {
        [UserAdopter(), DomainAdopter(service: self.domains), AuthorityAdopter()]
    }
}
