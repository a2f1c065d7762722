namespace KvStore.Tests.Fuzz;

/// <summary>A stream in memory whose reads end where one of its pieces ends. They complete synchronously.</summary>
internal sealed class SplitStream(IReadOnlyList<byte[]> pieces) : MemoryStream([.. pieces.SelectMany(piece => piece)])
{
    private int _nextPiece;
    private long _pieceEnd;

    // In a derived class, every other way to read calls this one.
    public override int Read(byte[] buffer, int offset, int count)
    {
        if (Position == _pieceEnd && _nextPiece < pieces.Count)
        {
            _pieceEnd += pieces[_nextPiece++].Length;
        }

        return base.Read(buffer, offset, (int)Math.Min(count, _pieceEnd - Position));
    }
}
