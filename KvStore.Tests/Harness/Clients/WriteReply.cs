using System.Net;

namespace KvStore.Tests.Harness;

/// <summary>The status code and body of the response to <c>POST /keys</c>, successful or not.</summary>
internal sealed record WriteReply(
    HttpStatusCode Code,
    string? Detail,
    string? Outcome,
    long? Version,
    long? Term,
    bool? Committed,
    int? ReplicatedTo,
    string? Leader)
{
    public bool IsAcknowledged => Code == HttpStatusCode.OK;
}
