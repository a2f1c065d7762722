using System.Net;

namespace KvStore.Web.Cluster;

/// <summary>A node did not respond, or returned an error. The message is suitable for display on the page.</summary>
internal sealed class NodeException(string message, HttpStatusCode? statusCode = null) : Exception(message)
{
    /// <summary>The status code of the node's response, or null if there was no usable response.</summary>
    public HttpStatusCode? StatusCode { get; } = statusCode;
}
