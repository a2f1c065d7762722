namespace KvStore.Node.Peers;

/// <summary>A question for <see cref="PeerQueries"/>. Its name and the JSON of its types are on the wire.</summary>
internal sealed record PeerQuery<TRequest, TAnswer>(string Name)
{
    /// <summary>How long to wait for a node that is connected, but does not answer.</summary>
    public TimeSpan Timeout { get; init; } = TimeSpan.FromSeconds(5);
}

/// <summary>A message for <see cref="PeerQueries"/> that gets no answer, and is delivered at most once.</summary>
internal sealed record PeerNotice<TContent>(string Name);

/// <summary>What the nodes have answered to a <see cref="PeerQuery{TRequest, TAnswer}"/>.</summary>
/// <param name="MissingIds">The nodes that are up, but have not answered in time.</param>
internal sealed record PeerAnswers<TAnswer>(List<TAnswer> Values, List<string> MissingIds);
