using System.Net;
using System.Text.Json;

namespace KvStore.Client;

/// <summary>A node did not respond, or returned an error. The message tells an operator what went wrong.</summary>
/// <param name="message">One or more full sentences.</param>
/// <param name="innerException">The failure of the connection, if there was one.</param>
public sealed class NodeException(string message, Exception? innerException = null) : Exception(message, innerException)
{
    /// <summary>
    /// The status of the error response. Null if there was no usable response, in which case a change may or may not
    /// have taken effect.
    /// </summary>
    public HttpStatusCode? StatusCode { get; init; }

    /// <summary>
    /// What became of a failed write: <c>rejected</c> if nothing was written, <c>unknown</c> if it may still commit,
    /// and null if the node did not say.
    /// </summary>
    public string? Outcome { get; init; }

    /// <summary>Whether the node has refused the request because it is not the leader.</summary>
    public bool IsNotLeader { get; init; }

    /// <summary>Whether the node has not responded in time.</summary>
    public bool IsTimeout { get; init; }

    /// <summary>Whether repeating the request can succeed: there was no response, or a 503.</summary>
    public bool IsTransient => StatusCode is null or HttpStatusCode.ServiceUnavailable;

    /// <summary>Creates the exception for an error response, with the node's own explanation if it has one.</summary>
    public static async Task<NodeException> ReadAsync(HttpResponseMessage response, CancellationToken cancellationToken)
    {
        ProblemInfo? problem = null;
        try
        {
            problem = await ClientJson.ReadAsync<ProblemInfo>(response, cancellationToken);
        }
        catch (JsonException)
        {
            // Another kind of server has responded.
        }

        var message = problem?.Detail
            ?? $"HTTP {(int)response.StatusCode} {response.ReasonPhrase}. Check that the address is a KvStore node.";
        return new NodeException(message)
        {
            StatusCode = response.StatusCode,
            Outcome = problem?.Outcome,
            IsNotLeader = response.Headers.Contains("KvStore-Not-Leader"),
        };
    }
}
