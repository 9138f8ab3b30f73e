// SPDX-License-Identifier: Apache-2.0
package chxa.jdbc;

import com.clickhouse.jdbc.WriterStatementImpl;
import com.clickhouse.jdbc.internal.ParsedPreparedStatement;
import java.io.IOException;
import java.io.InputStream;
import java.io.Reader;
import java.net.URL;
import java.sql.SQLException;

/** The setters whose value the official RowBinary writer drops without an error. */
abstract class BinarySetters extends WriterStatementImpl {
    private static final long WHOLE = Integer.MAX_VALUE;
    private static final int CHUNK_LENGTH = 8192;

    BinarySetters(ChxaConnection owner, String sql, BinaryColumns columns, ParsedPreparedStatement parsed)
        throws SQLException {
        super(owner, sql, columns, parsed);
    }

    private static long limitOf(long length) {
        return length < 0 ? WHOLE : Math.min(length, WHOLE);
    }

    private static byte[] read(InputStream stream, long length) throws SQLException {
        try {
            return stream == null ? null : stream.readNBytes((int) limitOf(length));
        } catch (IOException e) {
            throw new SQLException("cannot read a parameter's stream: " + e.getMessage(), "HY000", e);
        }
    }

    private static String read(Reader reader, long length) throws SQLException {
        if (reader == null) {
            return null;
        }
        StringBuilder text = new StringBuilder();
        char[] chunk = new char[CHUNK_LENGTH];
        try {
            for (int got = 0; got >= 0 && text.length() < limitOf(length);) {
                got = reader.read(chunk, 0, (int) Math.min(chunk.length, limitOf(length) - text.length()));
                text.append(chunk, 0, Math.max(got, 0));
            }
        } catch (IOException e) {
            throw new SQLException("cannot read a parameter's reader: " + e.getMessage(), "HY000", e);
        }
        return text.toString();
    }

    @Override
    public void setBytes(int index, byte[] value) throws SQLException {
        setObject(index, value);
    }

    @Override
    public void setURL(int index, URL value) throws SQLException {
        setObject(index, value == null ? null : value.toString());
    }

    @Override
    public void setAsciiStream(int index, InputStream value) throws SQLException {
        setBytes(index, read(value, WHOLE));
    }

    @Override
    public void setAsciiStream(int index, InputStream value, int length) throws SQLException {
        setBytes(index, read(value, length));
    }

    @Override
    public void setAsciiStream(int index, InputStream value, long length) throws SQLException {
        setBytes(index, read(value, length));
    }

    @Override
    public void setBinaryStream(int index, InputStream value) throws SQLException {
        setBytes(index, read(value, WHOLE));
    }

    @Override
    public void setBinaryStream(int index, InputStream value, int length) throws SQLException {
        setBytes(index, read(value, length));
    }

    @Override
    public void setBinaryStream(int index, InputStream value, long length) throws SQLException {
        setBytes(index, read(value, length));
    }

    @Deprecated
    @Override
    public void setUnicodeStream(int index, InputStream value, int length) throws SQLException {
        setBytes(index, read(value, length));
    }

    @Override
    public void setCharacterStream(int index, Reader value) throws SQLException {
        setObject(index, read(value, WHOLE));
    }

    @Override
    public void setCharacterStream(int index, Reader value, int length) throws SQLException {
        setObject(index, read(value, length));
    }

    @Override
    public void setCharacterStream(int index, Reader value, long length) throws SQLException {
        setObject(index, read(value, length));
    }

    @Override
    public void setNCharacterStream(int index, Reader value) throws SQLException {
        setObject(index, read(value, WHOLE));
    }

    @Override
    public void setNCharacterStream(int index, Reader value, long length) throws SQLException {
        setObject(index, read(value, length));
    }
}
