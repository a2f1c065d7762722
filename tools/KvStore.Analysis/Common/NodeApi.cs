using System.Net.Http.Json;
using System.Net.Sockets;
using System.Text.Json;

namespace KvStore.Analysis.Common;

/// <summary>Calls the JSON HTTP API of a KvStore node or an etcd member.</summary>
internal static class NodeApi
{
    private static readonly HttpClient Http =
        new(new SocketsHttpHandler { UseProxy = false, ActivityHeadersPropagator = null });

    /// <summary>Sends a GET request and returns the response body.</summary>
    /// <exception cref="AnalysisException">The node is unreachable, or returned an error.</exception>
    public static Task<JsonElement> GetAsync(string url, CancellationToken cancellationToken) =>
        SendAsync(url, () => Http.GetAsync(url, cancellationToken), cancellationToken);

    /// <summary>
    /// Posts JSON and returns the response body. A failed write does not throw: its body has an <c>outcome</c> field.
    /// </summary>
    /// <exception cref="AnalysisException">The node is unreachable, or returned any other error.</exception>
    public static Task<JsonElement> PostAsync(string url, object body, CancellationToken cancellationToken) =>
        SendAsync(url, () => Http.PostAsJsonAsync(url, body, cancellationToken), cancellationToken);

    /// <summary>Sends a DELETE request and returns the response body.</summary>
    /// <exception cref="AnalysisException">The node is unreachable, or returned an error.</exception>
    public static Task<JsonElement> DeleteAsync(string url, CancellationToken cancellationToken) =>
        SendAsync(url, () => Http.DeleteAsync(url, cancellationToken), cancellationToken);

    private static async Task<JsonElement> SendAsync(
        string url, Func<Task<HttpResponseMessage>> send, CancellationToken cancellationToken)
    {
        try
        {
            using var response = await send();
            var json = await response.Content.ReadFromJsonAsync<JsonElement>(cancellationToken);
            return response.IsSuccessStatusCode || json.TryGetProperty("outcome", out _)
                ? json
                : throw new HttpRequestException($"{(int)response.StatusCode} {json}");
        }
        catch (Exception e) when (IsRequestFailure(e))
        {
            throw new AnalysisException($"The request to {url} failed: {e.Message}", e);
        }
    }

    // HttpClient throws InvalidOperationException for a relative URL, and NotSupportedException for an unknown scheme.
    private static bool IsRequestFailure(Exception e) =>
        e is HttpRequestException or SocketException or JsonException
            or InvalidOperationException or NotSupportedException;
}
