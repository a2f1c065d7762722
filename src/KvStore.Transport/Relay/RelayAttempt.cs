namespace KvStore.Transport;

/// <summary>
/// One try of a proxy to have a leader serve a <i>session</i>: a Redis connection, or a single HTTP write. The leader
/// logs a receipt with each write of the session, from which a later attempt recovers the replies that were lost.
/// </summary>
/// <param name="SessionId">A random number. It is secret, because it gives access to the receipts.</param>
/// <param name="Number">Grows with each attempt of the session.</param>
/// <param name="Term">The only term in which the attempt may write.</param>
/// <param name="LostTerm">The latest term in which an unanswered request may have been logged; 0 for none.</param>
/// <param name="AfterIndex">A committed log index that precedes the receipts of all unanswered requests.</param>
public sealed record RelayAttempt(long SessionId, long Number, long Term, long LostTerm = 0, long AfterIndex = 0)
{
    private const int FieldCount = 5;

    /// <summary>Whether the leader must look for receipts before it executes anything.</summary>
    public bool NeedsRecovery => LostTerm > 0;

    /// <summary>Parses the result of <see cref="Format"/>.</summary>
    /// <returns>Null if the text is malformed.</returns>
    public static RelayAttempt? TryParse(ReadOnlySpan<char> text)
    {
        Span<long> fields = stackalloc long[FieldCount];
        var count = 0;
        foreach (var range in text.Split(','))
        {
            if (count == FieldCount
                || !long.TryParse(text[range], NumberStyles.None, CultureInfo.InvariantCulture, out fields[count++]))
            {
                return null;
            }
        }

        return count == FieldCount ? new RelayAttempt(fields[0], fields[1], fields[2], fields[3], fields[4]) : null;
    }

    /// <summary>Returns the fields as decimal numbers with commas between them.</summary>
    public string Format() =>
        string.Create(CultureInfo.InvariantCulture, $"{SessionId},{Number},{Term},{LostTerm},{AfterIndex}");

    /// <summary>Omits the session's ID.</summary>
    public override string ToString() => $"attempt {Number} in term {Term}";
}
