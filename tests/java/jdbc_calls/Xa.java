// SPDX-License-Identifier: Apache-2.0
import chxa.jdbc.ChxaXADataSource;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;
import javax.sql.XAConnection;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;

/** Branches, with calls as a manager makes them. */
public final class Xa {
    private static final ChxaXADataSource SOURCE = Setup.configured(new ChxaXADataSource());

    /** Arguments: "cases"; or names of branches, each of which ends in the call to make. It prints their codes. */
    public static void main(String[] args) throws Exception {
        if (args[0].equals("cases")) {
            outsideAndInside();
            joined();
            irreversible();
            return;
        }
        for (String name : args) {
            XAConnection connection = SOURCE.getXAConnection();
            try {
                call(connection.getXAResource(), Setup.xid(name), name.substring(name.indexOf('/') + 1));
                System.out.println("= " + name + " 0");
            } catch (XAException e) {
                System.out.println("= " + name + " " + e.errorCode);
            }
            connection.close();
        }
    }

    private static void call(XAResource resource, Xid xid, String call) throws XAException {
        if (call.equals("start") || call.equals("join")) {
            resource.start(xid, call.equals("join") ? XAResource.TMJOIN : XAResource.TMNOFLAGS);
        } else if (call.equals("prepare")) {
            resource.prepare(xid);
        } else if (call.startsWith("commit")) {
            resource.commit(xid, call.equals("commit_one"));
        } else if (call.equals("rollback")) {
            resource.rollback(xid);
        } else {
            resource.forget(xid);
        }
    }

    private static void fails(int code, String text, Setup.Action action) throws Exception {
        Setup.expect(code, Setup.fails(XAException.class, text, action).errorCode);
    }

    private static void outsideAndInside() throws Exception {
        ChxaXADataSource anonymous = new ChxaXADataSource();
        anonymous.setUrl("jdbc:chxa:" + Setup.NODES + "/" + Setup.DATABASE);
        XAConnection xa = anonymous.getXAConnection(Setup.USER, Setup.PASSWORD);
        XAResource resource = xa.getXAResource();
        Connection connection = xa.getConnection();
        Setup.fails(SQLException.class, "manager", () -> Setup.run(connection, "INSERT INTO a VALUES (1, '')"));
        Xid xid = Setup.xid("failed");
        resource.start(xid, XAResource.TMNOFLAGS);
        Setup.expect(false, connection.getAutoCommit());
        Setup.run(connection, "INSERT INTO a VALUES (1, '')");
        fails(XAException.XAER_DUPID, "Initialized",
            () -> anonymous.getXAConnection(Setup.USER, Setup.PASSWORD).getXAResource().start(xid, 0));
        resource.end(xid, XAResource.TMFAIL);
        Setup.expect(true, connection.getAutoCommit());
        fails(XAException.XA_RBROLLBACK, "TMFAIL", () -> resource.prepare(xid));
        XAResource other = SOURCE.getXAConnection().getXAResource();
        fails(XAException.XA_RBROLLBACK, "rolled back", () -> other.commit(xid, true));
        xa.close();
    }

    /** Two connections write, and a third one ends the branch. Once, the node has lost what the first one wrote. */
    private static void joined() throws Exception {
        for (String name : List.of("whole", "damaged")) {
            Xid xid = Setup.xid(name);
            XAConnection first = SOURCE.getXAConnection();
            XAConnection second = SOURCE.getXAConnection();
            XAResource third = SOURCE.getXAConnection().getXAResource();
            first.getXAResource().start(xid, XAResource.TMNOFLAGS);
            Setup.run(first.getConnection(), "INSERT INTO a VALUES (2, '')");
            first.getXAResource().end(xid, XAResource.TMSUSPEND);
            first.getConnection().close();
            Setup.ask(name.equals("whole") ? "wait for an idle time-out" : "begin anew what is open");
            for (XAConnection connection : List.of(second, first)) {
                connection.getXAResource().start(xid, connection == first ? XAResource.TMRESUME : XAResource.TMJOIN);
                Setup.run(connection.getConnection(), "INSERT INTO a VALUES (3, '')");
                connection.getXAResource().end(xid, XAResource.TMSUCCESS);
            }
            if (name.equals("whole")) {
                Setup.expect(XAResource.XA_OK, third.prepare(xid));
                third.commit(xid, false);
            } else {
                fails(XAException.XA_RBROLLBACK, "PARTS_LOST", () -> third.prepare(xid));
            }
        }
    }

    private static void irreversible() throws Exception {
        ChxaXADataSource lenient = Setup.configured(new ChxaXADataSource());
        lenient.setStrict(false);
        XAConnection xa = lenient.getXAConnection();
        XAResource resource = xa.getXAResource();
        for (boolean writes : List.of(false, true)) {
            Xid xid = Setup.xid("truncates " + writes);
            resource.start(xid, XAResource.TMNOFLAGS);
            Setup.run(xa.getConnection(), "TRUNCATE b");
            if (writes) {
                Setup.run(xa.getConnection(), "INSERT INTO a VALUES (4, '')");
            }
            resource.end(xid, XAResource.TMSUCCESS);
            Setup.expect(XAResource.XA_OK, resource.prepare(xid));
            fails(writes ? XAException.XA_HEURMIX : XAException.XA_HEURCOM, "TRUNCATE b", () -> resource.rollback(xid));
            resource.forget(xid);
        }
    }
}
