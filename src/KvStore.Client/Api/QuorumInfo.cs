namespace KvStore.Client;

/// <summary>The response to <c>GET /config/quorum</c>.</summary>
/// <param name="Quorum">The number of followers that must acknowledge a write.</param>
/// <param name="TotalFollowers">The number of followers that count towards the write quorum.</param>
public sealed record QuorumInfo(int Quorum, int TotalFollowers);

/// <summary>The request body of <c>POST /config/quorum</c>.</summary>
/// <param name="Quorum">The new write quorum, from 1 to the number of followers.</param>
public sealed record QuorumBody(int Quorum);

/// <summary>The response to <c>POST /config/quorum</c> and <c>DELETE /config/quorum/override</c>.</summary>
/// <param name="Status">Always <c>updated</c>.</param>
/// <param name="OldQuorum">The write quorum before the request.</param>
/// <param name="NewQuorum">The write quorum of the writes that start from now on.</param>
/// <param name="TotalFollowers">The number of followers that count towards the write quorum.</param>
public sealed record QuorumChange(string Status, int OldQuorum, int NewQuorum, int TotalFollowers);
