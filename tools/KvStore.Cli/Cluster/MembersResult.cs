using System.Net;
using KvStore.Client.Api;

namespace KvStore.Cli.Cluster;

/// <summary>The outcome of one request that reads or changes the membership.</summary>
/// <param name="Status">Null if there was no response, in which case a change may or may not take effect.</param>
/// <param name="Members">Null unless a request to <c>/admin/members</c> has succeeded.</param>
internal sealed record MembersResult(HttpStatusCode? Status, MembersInfo? Members, string? Error);
