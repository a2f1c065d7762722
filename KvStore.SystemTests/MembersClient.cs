using System.Net;
using System.Net.Http.Headers;
using System.Net.Http.Json;
using System.Text.Json;
using KvStore.Tests.Api;
using KvStore.Tests.Integration;

namespace KvStore.SystemTests;

/// <summary>A response from <c>/admin/members</c>.</summary>
/// <param name="Code">Null if no response arrived.</param>
internal sealed record MembersReply(HttpStatusCode? Code, string Body)
{
    /// <summary>Each member's role, by its ID; empty unless the request succeeded.</summary>
    public Dictionary<string, string> Roles => Code == HttpStatusCode.OK
        ? Json.GetArray("members").ToDictionary(member => member.GetString("id"), member => member.GetString("role"))
        : [];

    private JsonElement Json => JsonElement.Parse(Body);

    /// <summary>Whether the members are exactly these voters, with no change in progress.</summary>
    public bool HasVoters(IEnumerable<string> nodes) =>
        Roles.Keys.ToHashSet().SetEquals(nodes)
        && Roles.Values.All(role => role == "voter")
        && !Json.GetProperty("changing").GetBoolean();

    public override string ToString() => $"{Code} {Body}";
}

/// <summary>The operator's requests about members. Each method first names the node that is asked.</summary>
internal sealed class MembersClient(IClusterEndpoints cluster) : IDisposable
{
    private readonly HttpClient _http = cluster.CreateClient(Cluster.Deadline);

    public Task<MembersReply> ListAsync(string node) => SendAsync(node, HttpMethod.Get, "/admin/members");

    public Task<MembersReply> AddAsync(string node, string id, string url) =>
        SendAsync(node, HttpMethod.Post, "/admin/members", new { id, url });

    public Task<MembersReply> RemoveAsync(string node, string id) =>
        SendAsync(node, HttpMethod.Delete, $"/admin/members/{id}");

    public Task<MembersReply> TransferLeadershipAsync(string node, string to) =>
        SendAsync(node, HttpMethod.Post, $"/admin/handover/{to}");

    /// <summary>Repeats a removal until it succeeds, or an earlier attempt turns out to have succeeded.</summary>
    public Task RemoveEventuallyAsync(string node, string id) => Eventually.WaitForAsync(
        () => RemoveAsync(node, id),
        reply => reply.Code is HttpStatusCode.OK or HttpStatusCode.NotFound,
        reply => $"{reply}",
        $"the removal of {id}");

    /// <summary>Waits until each of some nodes reports that exactly those nodes are the voters.</summary>
    public Task WaitForVotersAsync(IReadOnlyCollection<string> voters) => Eventually.WaitForAsync(
        () => Task.WhenAll(voters.Select(ListAsync)),
        replies => replies.All(reply => reply.HasVoters(voters)),
        replies => string.Join(Environment.NewLine, voters.Zip(replies)),
        $"the voters to be {string.Join(' ', voters)}");

    public void Dispose() => _http.Dispose();

    private async Task<MembersReply> SendAsync(string node, HttpMethod method, string path, object? body = null)
    {
        using var request = new HttpRequestMessage(method, new Uri(cluster.GetHttpAddress(node), path));
        request.Content = body is null ? null : JsonContent.Create(body);
        request.Headers.Authorization = new AuthenticationHeaderValue("Bearer", Cluster.Secret);
        try
        {
            using var response = await _http.SendAsync(request);
            return new MembersReply(response.StatusCode, await response.Content.ReadAsStringAsync());
        }
        catch (Exception e) when (NetworkFailure.Matches(e))
        {
            return new MembersReply(Code: null, e.Message);
        }
    }
}
