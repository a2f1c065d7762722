using System.Net;
using KvStore.ServiceDefaults.Cluster;

namespace KvStore.Cli.Cluster;

/// <summary>The outcome of one request to <c>/admin/members</c>: either the members or an error.</summary>
/// <param name="Status">Null if there was no response, in which case a change may or may not take effect.</param>
internal sealed record MembersResult(HttpStatusCode? Status, MembersInfo? Members, string? Error);
