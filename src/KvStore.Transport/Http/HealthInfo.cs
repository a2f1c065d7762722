using System.Text.Json;

namespace KvStore.Transport;

/// <summary>The response of <c>GET /health</c>.</summary>
/// <param name="Id">The node ID; null on the leader.</param>
/// <param name="Detail">Why the node is unhealthy; null when it is healthy.</param>
/// <param name="Reasons">Current problems, including those that leave the node healthy; null if there are none.</param>
public sealed record HealthInfo(string Status, string Role, string? Id, string? Detail, IReadOnlyList<string>? Reasons)
{
    /// <summary>Creates a JSON response with this body.</summary>
    public IResult ToResult(int statusCode = StatusCodes.Status200OK) => Results.Text(
        JsonSerializer.SerializeToUtf8Bytes(this, SharedJsonContext.Api.HealthInfo),
        "application/json; charset=utf-8",
        statusCode);
}
