using System.Net;
using System.Text.Json;

namespace KvStore.Tests.Harness;

/// <content>Adds and removes members.</content>
public sealed partial class TestCluster
{
    private readonly List<string> _joinedIds = [];

    /// <summary>The running node with an ID.</summary>
    public TestNode this[string id] => _running[id];

    /// <summary>Starts a node with <c>JOIN</c>, as later calls of <see cref="StartNodeAsync"/> then do too.</summary>
    /// <param name="via">The node that <c>JOIN</c> names.</param>
    /// <param name="overrides">Environment variables that differ from those of the other nodes.</param>
    public Task<TestNode> StartJoiningNodeAsync(string id, TestNode via, Dictionary<string, string>? overrides = null)
    {
        _joinUrls[id] = via.Url;
        if (!NodeIds.Contains(id))
        {
            _joinedIds.Add(id);
        }

        return StartNodeAsync(id, overrides);
    }

    /// <summary>Starts a node with <c>JOIN</c>, and waits until it is a voter and ready.</summary>
    /// <param name="via">The node that <c>JOIN</c> names; null for the first running node.</param>
    public async Task<TestNode> AddNodeAsync(string id, TestNode? via = null)
    {
        var node = await StartJoiningNodeAsync(id, via ?? Nodes[0]);
        await WaitUntilVoterAsync(node);
        return node;
    }

    /// <summary>Waits until a node is ready, and knows that it is a voter.</summary>
    public async Task WaitUntilVoterAsync(TestNode node)
    {
        await node.WaitForHealthAsync(HttpStatusCode.OK);
        await Eventually.WaitForAsync(
            () => SendAdminAsync(node, HttpMethod.Get, "/admin/members"),
            response => response.Status == HttpStatusCode.OK
                && !response.Json.GetProperty("changing").GetBoolean()
                && response.Json.GetArray("members").Any(IsVoter),
            response => response.Text,
            $"{node.Id} to be a voter");

        bool IsVoter(JsonElement member) => member.GetString("id") == node.Id && member.GetString("role") == "voter";
    }

    /// <summary>Gives a stopped node another HTTP port. Running nodes keep their <c>NODES</c>.</summary>
    public void ChangeAddress(string id) => _httpPorts[id] = FreePort.Next();

    /// <summary>Asks a node to remove a member, and retries while the response is 503.</summary>
    internal Task<ApiResponse> RemoveMemberAsync(TestNode via, string id) =>
        SendAdminUntilAvailableAsync(via, HttpMethod.Delete, $"/admin/members/{id}");

    /// <summary>Asks a node to add a member, and retries while the response is 503.</summary>
    internal Task<ApiResponse> AddMemberAsync(TestNode via, string id, string url) =>
        SendAdminUntilAvailableAsync(via, HttpMethod.Post, "/admin/members", new { id, url });

    private Task<ApiResponse> SendAdminUntilAvailableAsync(
        TestNode node, HttpMethod method, string path, object? body = null) => Eventually.WaitForAsync(
            () => SendAdminAsync(node, method, path, body),
            response => response.Status != HttpStatusCode.ServiceUnavailable,
            response => response.Text,
            $"{method} {path} to be answered");
}
