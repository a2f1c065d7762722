using System.Formats.Cbor;
using System.Numerics;
using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;
using System.Text.Json;
using KvStore.Storage;

namespace KvStore.Rdb;

/// <summary>
/// Converts the CBOR in which Redis 8.8 stores a JSON document. An array of numbers is a typed array of RFC 8746.
/// </summary>
internal static class CborConverter
{
    private const int BFloat16Tag = 0x10000; // Redis's own.

    /// <param name="input">Is charged for the result, which can be several times as long.</param>
    /// <exception cref="JsonException">The bytes are not such a document.</exception>
    public static ReadOnlyMemory<byte> ToJson(ReadOnlyMemory<byte> cbor, RdbReader input)
    {
        var output = new ArrayBufferWriter<byte>();
        using var json = new Utf8JsonWriter(output, new JsonWriterOptions { MaxDepth = JsonText.MaxDepth + 1 });
        try
        {
            Copy(new CborReader(cbor, CborConformanceMode.Lax), json, input);
        }
        catch (Exception e) when (e is CborContentException or InvalidOperationException or ArgumentException
            or OverflowException)
        {
            throw new JsonException("the document's encoding is invalid", e);
        }

        json.Flush();
        return output.WrittenMemory;
    }

    // The writer's limit on the depth ends the recursion.
    private static void Copy(CborReader cbor, Utf8JsonWriter json, RdbReader input)
    {
        input.ChargeBytes(1);
        switch (cbor.PeekState())
        {
            case CborReaderState.StartMap:
                cbor.ReadStartMap();
                json.WriteStartObject();
                while (cbor.PeekState() != CborReaderState.EndMap)
                {
                    json.WritePropertyName(cbor.ReadTextString());
                    Copy(cbor, json, input);
                }

                cbor.ReadEndMap();
                json.WriteEndObject();
                break;
            case CborReaderState.StartArray:
                cbor.ReadStartArray();
                json.WriteStartArray();
                while (cbor.PeekState() != CborReaderState.EndArray)
                {
                    Copy(cbor, json, input);
                }

                cbor.ReadEndArray();
                json.WriteEndArray();
                break;
            case CborReaderState.Tag:
                CopyNumbers((ulong)cbor.ReadTag(), cbor.ReadByteString(), json, input);
                break;
            case CborReaderState.TextString:
                json.WriteStringValue(cbor.ReadTextString());
                break;
            case CborReaderState.UnsignedInteger:
                json.WriteNumberValue(cbor.ReadUInt64());
                break;
            case CborReaderState.NegativeInteger:
                json.WriteNumberValue(cbor.ReadInt64());
                break;
            case CborReaderState.Boolean:
                json.WriteBooleanValue(cbor.ReadBoolean());
                break;
            case CborReaderState.Null:
                cbor.ReadNull();
                json.WriteNullValue();
                break;
            default:
                WriteDouble(cbor.ReadDouble(), FloatPrecision.FP64, json);
                break;
        }
    }

    private static void CopyNumbers(ulong tag, byte[] bytes, Utf8JsonWriter json, RdbReader input)
    {
        json.WriteStartArray();
        Action copy = tag switch
        {
            64 => CopyIntegers<byte>,
            69 => CopyIntegers<ushort>,
            70 => CopyIntegers<uint>,
            71 => CopyIntegers<ulong>,
            72 => CopyIntegers<sbyte>,
            77 => CopyIntegers<short>,
            78 => CopyIntegers<int>,
            79 => CopyIntegers<long>,
            84 => () => CopyFloats<Half>(FloatPrecision.FP16),
            85 => () => CopyFloats<float>(FloatPrecision.FP32),
            86 => () => CopyFloats<double>(FloatPrecision.FP64),
            BFloat16Tag => () => CopyFloats<BFloat16>(FloatPrecision.BF16),
            _ => throw new JsonException($"the document has the unknown CBOR tag {tag}"),
        };
        copy();
        json.WriteEndArray();

        // These tags are little-endian, as are all processors on which .NET runs the node.
        ReadOnlySpan<T> Read<T>()
            where T : unmanaged => bytes.Length % Unsafe.SizeOf<T>() == 0
            ? MemoryMarshal.Cast<byte, T>(bytes)
            : throw new JsonException("an array of the document is cut off");

        void CopyIntegers<T>()
            where T : unmanaged, INumber<T>
        {
            foreach (var number in Read<T>())
            {
                input.ChargeBytes(1);
                json.WriteNumberValue(decimal.CreateChecked(number));
            }
        }

        void CopyFloats<T>(FloatPrecision precision)
            where T : unmanaged, INumber<T>
        {
            foreach (var number in Read<T>())
            {
                input.ChargeBytes(JsonNumber.MaxBytes / 4);
                WriteDouble(double.CreateChecked(number), precision, json);
            }
        }
    }

    // The writer would leave out the point of a whole number.
    private static void WriteDouble(double number, FloatPrecision precision, Utf8JsonWriter json) => json.WriteRawValue(
        double.IsFinite(number) ? JsonNumber.Format(JsonNumber.Round(number, precision)) : "null"u8,
        skipInputValidation: true);
}
