using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Commands;

/// <summary>Collects sorted set members into an array of names, or of name and score pairs.</summary>
internal ref struct MemberReplyBuilder(bool withScores)
{
    private const int ScoreBufferBytes = 8 * Score.MaxTextBytes;
    private const int TypicalPairItems = 20;

    private readonly List<Reply>? _pairs = withScores ? new(TypicalPairItems) : null;
    private BulkArrayBuilder _names = withScores ? default : new();
    private Memory<byte> _scoreBuffer; // The unused rest of an array that the texts of many scores share.

    public void Add(in ScoredMember member)
    {
        if (_pairs is null)
        {
            _names.Add(member.Member);
            return;
        }

        if (_scoreBuffer.Length < Score.MaxTextBytes)
        {
            _scoreBuffer = new byte[ScoreBufferBytes];
        }

        var length = Score.Format(member.Score, _scoreBuffer.Span);
        _pairs.Add(member.Member);
        _pairs.Add(new Reply(ReplyKind.Double, Text: _scoreBuffer[..length]));
        _scoreBuffer = _scoreBuffer[length..];
    }

    /// <inheritdoc cref="BulkArrayBuilder.Build"/>
    public readonly Reply Build() =>
        _pairs is null ? _names.Build() : Reply.Array(_pairs).As(ReplyKind.Pairs);
}
