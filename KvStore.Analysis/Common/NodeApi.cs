using System.Net.Http.Json;
using System.Net.Sockets;
using System.Text.Json;

namespace KvStore.Analysis.Common;

/// <summary>Talks to nodes of KvStore over HTTP.</summary>
internal static class NodeApi
{
    private static readonly HttpClient Http =
        new(new SocketsHttpHandler { UseProxy = false, ActivityHeadersPropagator = null });

    /// <summary>
    /// Asks a node, or changes something. A write that is not confirmed is answered too, with its <c>outcome</c>.
    /// </summary>
    /// <param name="body">What is posted; null for a GET.</param>
    /// <exception cref="AnalysisException">No answer, or one that says no.</exception>
    public static async Task<JsonElement> AskAsync(string url, object? body, CancellationToken cancellationToken)
    {
        try
        {
            using var response = await (body is null
                ? Http.GetAsync(url, cancellationToken) : Http.PostAsJsonAsync(url, body, cancellationToken));
            var answer = await response.Content.ReadFromJsonAsync<JsonElement>(cancellationToken);
            return response.IsSuccessStatusCode || answer.TryGetProperty("outcome", out _)
                ? answer : throw new HttpRequestException($"{(int)response.StatusCode} {answer}");
        }
        catch (Exception e) when (
            e is HttpRequestException or SocketException or JsonException or InvalidOperationException
                or NotSupportedException)
        {
            throw new AnalysisException($"{url} does not answer as a node of KvStore does: {e.Message}", e);
        }
    }
}
